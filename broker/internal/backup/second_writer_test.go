package backup_test

import (
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
)

func TestASecondClusterDoesNotExtendTheChainOfPoints(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		c.Configure(buckettest.BackupOn)
		topic.Write("a")
		c.NextPoint()
		b.Stop()
		cloneTopic, clone := topic.Clone(b)
		b.Start()
		topic.Write("b")
		c.NextPoint()

		clone.Start()
		cloneTopic.Write("x")
		c.Pass(time.Minute)
		c.WantError(clone.Backup.Status().Failure.Err, "a second writer")
		if n := clone.Bucket.Counts(); n.Puts+n.Deletes > 0 {
			t.Errorf("the clone has changed the bucket: %+v", n)
		}
		p := c.NextPoint()
		topic.ExpectIn(p, "0:a 1:b")
		if err := b.Backup.Status().Failure.Err; err != nil || len(p.Holds) > 0 {
			t.Errorf("the original reports %v, and has the holds %+v", err, p.Holds)
		}

		b.Stop()
		clone.Stop()
		cloneTopic.Cluster().RecoverMetadata()
		clone.Start()
		wantAtomic(t, c.NextPoint())
	})
}

func TestACopyWhoseStartPassesTheMetadataOffsetTakesNoPoint(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		c.Configure(buckettest.BackupOn)
		c.NextPoint()
		b.Stop()
		cloneTopic, clone := topic.Clone(b)
		b.Start()
		c.NextPoint()

		cloneTopic.Cluster().ElectController()
		for range 20 { // stands for the elections at its start
			cloneTopic.Cluster().Configure(buckettest.BackupOn)
		}
		clone.Start()
		c.Pass(time.Minute)
		c.WantError(clone.Backup.Status().Failure.Err, "a second writer")
		c.NextPoint()
		c.Must(b.Backup.Status().Failure.Err)
	})
}
