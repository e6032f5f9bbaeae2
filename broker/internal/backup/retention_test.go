package backup_test

import (
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol/batch"
)

const delay = buckettest.DeleteDelay

func isListed(c *buckettest.Cluster, p *point.Point) bool {
	return slices.ContainsFunc(c.Points(), func(l point.Listed) bool { return l.ID == p.ID })
}

// wantWhole fails the test unless all records of all points can be read.
func wantWhole(c *buckettest.Cluster) {
	c.T.Helper()
	for _, listed := range c.Points() {
		p, err := c.Stored().Read(c.T.Context(), listed.ID)
		c.Must(err)
		for i := range p.Topics {
			c.Must(c.Stored().Batches(c.T.Context(), &p.Topics[i], 0, 0, func(b batch.Batch) error { return b.CheckCRC() }))
		}
	}
}

func TestADeletedTopicStaysRestorableForTheDelay(t *testing.T) {
	for name, configs := range map[string]string{"local": "", "tiered": buckettest.Tiered} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				topic := c.CreateTopic("t", configs, c.Start(1))
				topic.Write("a b c")
				c.Configure(buckettest.BackupOn)
				c.NextPoint()
				last := c.NextPoint()
				topic.Delete()

				c.Await("the expiry of the topic's last point", func() bool {
					wantWhole(c)
					c.Pass(5 * time.Second)
					return !isListed(c, last)
				})
				if age := time.Since(last.ID.Time()); age < delay {
					t.Errorf("the point was deleted after %v", age)
				}
				object := c.Stored().DataKey(topic.In(last).Extents[0].Object)
				c.Await("the deletion of the records", func() bool { return len(c.Keys(object, ""))+len(c.Keys(topic.Folder().Prefix, "")) == 0 })
			})
		})
	}
}

func TestExpiredSegmentsStayWhileAPointListsThem(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", buckettest.Tiered, second)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, second)
		c.Configure(buckettest.BackupOn)
		p := c.NextPoint()

		// Without atomic points, the last one stays beyond the delay.
		second.Unreachable.Store(true)
		topic.Configure("retention.bytes=1")
		c.Pass(3 * delay)
		if s := first.Backup.Status(); s.PartialPoints == 0 || topic.Manifest().LogStartOffset != 2 || !isListed(c, p) {
			t.Fatalf("got %+v and the manifest %+v, want partial points, expired segments, and the atomic point", s, topic.Manifest())
		}
		topic.ExpectIn(p, "0:a 1:b 2:c")

		second.Unreachable.Store(false)
		c.Await("the deletion of the segments", func() bool { return len(c.Keys(topic.Folder().Prefix, ".log")) == 0 })
		wantWhole(c)
	})
}

func TestAReleasedHoldLetsItsPointExpire(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		_, before := loseRecords(c, "")
		c.Pass(2 * delay)
		holds := c.NextPoint().Holds
		if len(holds) != 1 || holds[0].Topic != "t" || holds[0].Vanished {
			t.Fatalf("got the holds %+v, want one for the lost records", holds)
		}
		c.Must(c.Bucket.Put(t.Context(), c.Stored().ReleasedKey(holds[0].PointMs), objectstore.Bytes(nil)))
		c.Await("the expiry of the held point", func() bool { return !isListed(c, before) })
	})
}

func TestLostObjectsAreUploadedAgain(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		topic.Write("a b")
		c.Configure(buckettest.BackupOn)
		c.NextPoint()
		c.Lose(dataKeys(c)...)

		c.Await("the check of the objects", func() bool { return b.Backup.Status().Collection.Err != nil })
		if s := b.Backup.Status(); s.LostObjects != 2 {
			t.Errorf("the broker reports %d lost objects, want the records and the metadata", s.LostObjects)
		}
		p := c.NextPoint()
		topic.ExpectIn(p, "0:a 1:b")
		_, err := c.Stored().Image(t.Context(), p)
		c.Must(err)
		c.Await("the end of the report", func() bool { return b.Backup.Status().Collection.Err == nil })
	})
}

func TestAPointStaysWhileARestoreUsesIt(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		topic.Write("a")
		c.Configure(buckettest.BackupOn)
		p := c.NextPoint()
		restored := c.BeginRestore(topic, p, "copy", "", b)
		c.Pass(3 * delay)
		if !isListed(c, p) {
			t.Fatal("the point of a loading topic has expired")
		}
		restored.Open()
		c.Await("the expiry of the point", func() bool { return !isListed(c, p) })
	})
}
