package backup_test

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

const compacted = buckettest.SmallSegments + " cleanup.policy=compact delete.retention.ms=0"

func TestTheCleanerStaysBelowTheNewestPoint(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", compacted, b)
		wantLimit := func(when string, want int64) {
			t.Helper()
			if got := b.Backup.CleanerLimit(topic.ID, 0); got != want {
				t.Errorf("%s, the cleaner's limit is %d, want %d", when, got, want)
			}
		}
		topic.Write("k=1 k=2")
		wantLimit("without a backup", 2)
		c.Configure(buckettest.BackupOn)
		c.NextPoint()
		topic.Write("k=3")
		wantLimit("after a point and a write", 2)
		c.NextPoint()
		wantLimit("after the next point", 3)

		c.Bucket.SetFaults(memstore.Faults{Down: true})
		topic.Write("k=4")
		c.Pass(59 * time.Minute)
		wantLimit("during an outage", 3)
		c.Pass(2 * time.Minute)
		wantLimit("after an hour without a point", 4)
	})
}

func TestACompactedLogIsCopiedAgainIfThePointsHaveMissedATombstone(t *testing.T) {
	for name, objectBytes := range map[string]int64{"in the round": 0, "beside the rounds": smallObjects} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				c.ObjectBytes = objectBytes
				topic := c.CreateTopic("t", compacted, c.Start(1))
				topic.Write("gone=1 kept=1")
				c.Configure(buckettest.BackupOn)
				c.NextPoint()

				c.Configure("klamm.backup.interval.ms=0")
				topic.Write("gone= other=1 last=1")
				topic.Compact()
				const want = "1:kept=1 3:other=1 4:last=1"
				topic.Expect(want)

				c.Configure(buckettest.BackupOn)
				c.NextPoint()
				p := c.NextPoint()
				wantAtomic(t, p)
				topic.ExpectIn(p, want)
			})
		})
	}
}
