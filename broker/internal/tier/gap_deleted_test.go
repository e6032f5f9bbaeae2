package tier_test

import (
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

// A deletion in one history is no evidence about the same offsets of another. These tests keep a leader from closing
// a gap on such evidence.

// deletedHistory returns a topic whose offsets below 7 were deleted while all other brokers, which have only 0:a, were stopped.
func deletedHistory(c *buckettest.Cluster, others ...*buckettest.Broker) *buckettest.Topic {
	first := c.Start(1)
	topic := c.CreateTopic("t", tiered, append([]*buckettest.Broker{first}, others...)...)
	topic.Write("a")
	for _, b := range others {
		b.Stop()
	}
	topic.Elect(first)
	topic.Write("b c d e f g h")
	topic.AwaitOffloaded(7, first)
	topic.Configure("retention.bytes=1")
	c.Await("the expiry", func() bool { return topic.Manifest().LogStartOffset == 7 })
	topic.Configure("retention.bytes=-1")
	first.Stop()
	return topic
}

// leadTwice lets a broker write in one leader epoch, and reach the bucket only in the next.
func leadTwice(c *buckettest.Cluster, topic *buckettest.Topic, b *buckettest.Broker, batches string) {
	leadWithoutBucket(c, topic, b, batches)
	b.Bucket.SetFaults(down)
	topic.Elect(b)
	c.Await("the end of the leader's wait", func() bool { return !topic.StatusOn(b).AwaitsManifest })
	b.Bucket.SetFaults(memstore.Faults{})
}

func TestRecordsFromBeforeTheEpochOfACutSurviveLostManifests(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		second := c.Start(2)
		topic := deletedHistory(c, second)
		leadTwice(c, topic, second, "u v w")
		topic.AwaitOffloaded(3, second)
		putBackOlder := save(c, topic.Folder().Prefix+topic.Manifest().ID.ManifestName())
		topic.Write("x")
		topic.AwaitOffloaded(4, second)
		topic.Expect("0:a 1:u 2:v 3:w 4:x")
		second.Stop()

		putBack := save(c, topic.Folder().Prefix+topic.Manifest().ID.ManifestName())
		c.Lose(c.Keys(topic.Folder().Prefix, ".json")...)
		putBackOlder()
		second.Start()
		topic.Elect(second)
		c.Pass(rounds)
		putBack()
		c.Pass(2 * buckettest.DeleteDelay)
		topic.Expect("0:a 1:u 2:v 3:w 4:x")
	})
}

func TestRecordsFromBeforeTheEpochOfACutSurviveALostObject(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		second, third := c.Start(2), c.Start(3)
		topic := deletedHistory(c, second, third)
		leadTwice(c, topic, second, "u v w x")
		topic.AwaitOffloaded(4, second)
		topic.Expect("0:a 1:u 2:v 3:w 4:x")
		second.Stop()
		leadWithoutBucket(c, topic, third, "p q")
		topic.AwaitOffloaded(2, third)
		third.Stop()

		abandoned := topic.Manifest().Abandoned
		lost := topic.Folder().Prefix + abandoned[len(abandoned)-2].LogName()
		putBack := save(c, lost)
		c.Lose(lost)
		leadWithoutBucket(c, topic, second, "y")
		c.Pass(rounds)
		putBack()
		topic.AwaitOffloaded(5, second)
		topic.Expect("0:a 1:u 2:v 3:w 4:x 5:y")
	})
}

// The third broker has missed a deletion below 2, and the fourth has overwritten what the manifest said about it.
func TestOperatorClosesAGapThatAMissedDeletionHasLeft(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		second, third, fourth := c.Start(2), c.Start(3), c.Start(4)
		topic := deletedHistory(c, second, third, fourth)
		leadWithoutBucket(c, topic, second, "u")
		third.Start()
		topic.Elect(second, third)
		topic.Write("v w x y z")
		topic.AwaitOffloaded(6, second, third)
		third.Stop()
		topic.Elect(second)
		c.Pass(rounds)
		c.Must(topic.Leader().Expire(topic.Leader().TierState().LeaderEpoch, 2))
		c.Await("the deletion", func() bool { return topic.Manifest().LogStartOffset == 2 })
		topic.Expect("2:v 3:w 4:x 5:y 6:z")
		second.Stop()
		leadWithoutBucket(c, topic, fourth, "p q")
		topic.AwaitOffloaded(2, fourth)
		fourth.Stop()

		leadWithoutBucket(c, topic, third, "n")
		c.Pass(rounds)
		if start := topic.LogOn(third).LogStartOffset(); start > 2 {
			t.Fatalf("the log start offset is %d, but only the offsets below 2 were deleted", start)
		}
		c.WantError(topic.StatusOn(third).Failure.Err, "klamm topic delete-records")
		c.Must(topic.Leader().Expire(topic.Leader().TierState().LeaderEpoch, 2)) // as the gap's error advises
		topic.AwaitOffloaded(7, third)
		topic.Expect("2:v 3:w 4:x 5:y 6:z 7:n")
	})
}
