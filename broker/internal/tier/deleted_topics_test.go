package tier_test

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
)

func TestTheObjectsOfADeletedTopicGoAfterTheDelay(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		deleted, kept := c.CreateTopic("deleted", tiered, b), c.CreateTopic("kept", tiered, b)
		for _, topic := range []*buckettest.Topic{deleted, kept} {
			topic.Write("a b")
			topic.AwaitOffloaded(1, b)
		}
		before := c.Keys(deleted.Folder().Prefix, "")
		deleted.Delete()
		c.Pass(buckettest.DeleteDelay - rounds)
		if keys := c.Keys(deleted.Folder().Prefix, ""); !slices.Equal(keys, before) {
			t.Errorf("before the end of the delay the bucket has %v, want %v", keys, before)
		}
		c.Await("the removal", func() bool { return len(c.Keys(deleted.Folder().Prefix, "")) == 0 })
		kept.Expect("0:a 1:b")
	})
}

func TestADeletionDuringAnOutageIsRememberedAcrossARestart(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b")
		topic.AwaitOffloaded(1, b)
		c.Bucket.SetFaults(down)
		topic.Delete()
		b.Stop()
		c.Bucket.SetFaults(memstore.Faults{})
		b.Start()
		c.Await("the removal", func() bool { return len(c.Keys(topic.Folder().Prefix, "")) == 0 })
	})
}

func TestTheObjectsOfAnUnknownTopicAreReportedAndStay(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		unknown := protocol.UUID{9}
		prefix := c.Stored().Partition(unknown, 0).Prefix
		c.Must(c.Bucket.Put(t.Context(), prefix+"object", objectstore.Bytes(nil)))
		b := c.Start(1)
		c.CreateTopic("t", tiered, b)
		c.Pass(3 * buckettest.DeleteDelay)
		if got := b.Tier.UnknownTopics(); !slices.Equal(got, []protocol.UUID{unknown}) || len(c.Keys(prefix, "")) != 1 {
			t.Errorf("the broker reports the topics %v, and the bucket has %v", got, c.Keys(prefix, ""))
		}
	})
}

func TestABrokerDoesNotUseABucketWithoutTheMarker(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		c.Pass(rounds)
		b.Stop()
		wrong := memstore.New()
		b.Bucket = wrong
		b.Start()
		topic.Write("a b c")
		c.Pass(rounds)
		c.WantError(b.Tier.Status().Bucket.Err, "the bucket lacks this cluster's identity object")
		if puts := wrong.Counts().Puts; puts != 0 || topic.LogOn(b).LocalLogStartOffset() != 0 {
			t.Errorf("the broker has written %d objects, and its records begin at offset %d", puts, topic.LogOn(b).LocalLogStartOffset())
		}
	})
}
