package tier_test

import (
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

func TestAFollowerSkipsTheRecordsInTheBucket(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, first, second := diverge(c)
		first.Start()
		second.Start()
		topic.Elect(first)
		c.Await("the follower's catching up", func() bool { return topic.LogOn(second).LEO() == 6 })
		if log := topic.LogOn(second); log.LogStartOffset() != 0 || log.LocalLogStartOffset() != 5 || log.EpochFor(1) != 0 || log.EpochFor(2) != 1 {
			t.Errorf("the follower's log begins at %d, its records at %d, and it has the epochs %v", log.LogStartOffset(), log.LocalLogStartOffset(), log.Epochs())
		}
		topic.Elect(first, second)
		topic.Elect(second, first)
		topic.Expect("0:a 1:b 2:c 3:d 4:e 5:f")
	})
}

func TestAnUncleanLeaderContinuesAfterTheRecordsInTheBucket(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, _, second := diverge(c)
		second.Bucket.SetFaults(down)
		second.Start()
		topic.Elect(second)
		c.Pass(rounds)
		if got, err := topic.Read(); err == nil {
			t.Errorf("the leader serves %q before it has read the manifest", got)
		}
		second.Bucket.SetFaults(memstore.Faults{})
		c.Await("the end of the leader's wait", func() bool { return !topic.StatusOn(second).AwaitsManifest })
		topic.Write("g")
		topic.Expect("0:a 1:b 2:c 3:d 4:e 5:g")
	})
}

func TestALeaderRestoresTheMarkersThatWereNotUploaded(t *testing.T) {
	for commit, want := range map[bool]string{true: "0:a 1:b 3:c", false: "3:c"} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			first, second := c.Start(1), c.Start(2)
			topic := c.CreateTopic("t", tiered, first, second)
			second.Stop()
			topic.Elect(first)
			producer := topic.Producer(7)
			producer.Write("a b")
			if commit { // the marker stays in the active segment
				producer.Commit()
			} else {
				producer.Abort()
			}
			topic.AwaitOffloaded(2, first)
			first.Stop()

			second.Start()
			topic.Elect(second)
			c.Await("the end of the leader's wait", func() bool { return !topic.StatusOn(second).AwaitsManifest })
			topic.Write("c")
			topic.Expect(want)
			if aborted, err := topic.LogOn(second).AbortedTransactions(2, 3); err != nil || (len(aborted) == 0) != commit {
				t.Errorf("after a commit: %t, the new marker aborts %v with the error %v", commit, aborted, err)
			}
		})
	}
}
