package tier_test

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/storage/vfs"
)

func TestANewLeaderContinuesTheManifest(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", tiered, first, second)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, first)
		before := topic.Manifest().Segments

		topic.Elect(second, first)
		topic.Write("d e")
		topic.AwaitOffloaded(4, first, second)
		m := topic.Manifest()
		if m.ID.Epoch != 1 || len(m.Segments) != 4 || !slices.Equal(m.Segments[:2], before) {
			t.Errorf("the manifest %v has %+v, want two segments after %+v", m.ID, m.Segments, before)
		}
		if keys := c.Keys(topic.Folder().Prefix, ".log"); len(keys) != 4 {
			t.Errorf("the bucket has %v, want each segment once", keys)
		}
		topic.Expect("0:a 1:b 2:c 3:d 4:e")
	})
}

func TestRetentionDeletesObjectsAfterTheDelay(t *testing.T) {
	for name, configs := range map[string]string{"by age": "retention.ms=15000", "by size": "retention.bytes=130"} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				b := c.Start(1)
				topic := c.CreateTopic("t", tiered, b)
				topic.Write("a b")
				c.Pass(20 * time.Second)
				topic.Write("c d")
				topic.AwaitOffloaded(3, b)

				topic.Configure(configs)
				c.Await("retention", func() bool { return topic.Manifest().LogStartOffset == 2 })
				topic.Configure("retention.ms=-1")
				topic.Expect("2:c 3:d")
				segments := func() int { return len(c.Keys(topic.Folder().Prefix, ".log")) }
				c.Pass(buckettest.DeleteDelay - rounds)
				if segments() != 3 {
					t.Errorf("the bucket has %d segments before the end of the delay, want 3", segments())
				}
				c.Await("the deletion of the expired objects", func() bool { return segments() == 1 })
				topic.Expect("2:c 3:d")
			})
		})
	}
}

func TestTurningTieringOffDeletesRemoteRecordsOnlyOnRequest(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)

		topic.Configure("remote.storage.enable=false")
		c.Pass(2 * buckettest.DeleteDelay)
		c.WantError(topic.StatusOn(b).Failure.Err, "remote.log.delete.on.disable=true")
		topic.Expect("0:a 1:b 2:c")

		topic.Configure("remote.log.delete.on.disable=true")
		c.Await("the deletion of the objects", func() bool { return len(c.Keys(topic.Folder().Prefix, ".log")) == 0 })
		c.Must(topic.StatusOn(b).Failure.Err)
		topic.Expect("2:c")
	})
}

func TestRemoteRecordsAreKeptUntilTheLogStartOffsetIsSaved(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)

		b.FS.SetHook(func(op vfs.Op) error {
			if op.Kind == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		topic.Configure("remote.storage.enable=false remote.log.delete.on.disable=true")
		c.Pass(2 * buckettest.DeleteDelay)
		c.WantError(topic.StatusOn(b).Failure.Err, "until the log start offset can be saved")
		if got := len(topic.Manifest().Segments); got != 2 {
			t.Errorf("the manifest has %d segments while the volume is full, want 2", got)
		}

		b.FS.SetHook(nil)
		c.Await("the deletion of the objects", func() bool { return len(c.Keys(topic.Folder().Prefix, ".log")) == 0 })
		c.Must(topic.StatusOn(b).Failure.Err)
		topic.Expect("2:c")
	})
}

// diverge returns a topic whose stopped first broker has written "a b c d e f", and has offloaded all but the
// last record. The stopped second broker has only "a b".
func diverge(c *buckettest.Cluster) (_ *buckettest.Topic, first, second *buckettest.Broker) {
	first, second = c.Start(1), c.Start(2)
	topic := c.CreateTopic("t", tiered, first, second)
	topic.Write("a b")
	second.Stop()
	topic.Elect(first)
	topic.Write("c d e f")
	topic.AwaitOffloaded(5, first)
	first.Stop()
	return topic, first, second
}

// leadWithoutBucket starts a broker as an unclean leader, which writes before it can reach the bucket.
func leadWithoutBucket(c *buckettest.Cluster, topic *buckettest.Topic, b *buckettest.Broker, batches string) {
	b.Bucket.SetFaults(down)
	b.Start()
	topic.Elect(b)
	c.Await("the end of the leader's wait", func() bool { return !topic.StatusOn(b).AwaitsManifest })
	topic.Write(batches)
	b.Bucket.SetFaults(memstore.Faults{})
}

func TestALeaderThatHasOverwrittenRecordsKeepsTheirObjects(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, _, second := diverge(c)
		leadWithoutBucket(c, topic, second, "u v w x y")
		topic.AwaitOffloaded(6, second)
		c.Pass(2 * buckettest.DeleteDelay)
		topic.Expect("0:a 1:b 2:u 3:v 4:w 5:x 6:y")
		abandoned := topic.Manifest().Abandoned
		if len(abandoned) != 3 {
			t.Fatalf("the abandoned segments are %+v, want those of the offsets 2 to 4", abandoned)
		}
		for _, s := range abandoned {
			c.Must(topic.Folder().CheckObjects(t.Context(), s))
		}
		if losses, err := second.Logs.Losses(); err != nil || len(losses) != 1 || losses[0].Loss.From != 2 {
			t.Errorf("the broker reports the losses %+v and %v, want one from offset 2", losses, err)
		}
	})
}
