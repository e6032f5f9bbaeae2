package tier_test

import (
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

// onlyOnAFollower returns a topic with three remote segments, whose leader has none of them.
func onlyOnAFollower(c *buckettest.Cluster) (topic *buckettest.Topic, leader, follower *buckettest.Broker) {
	c.AuditInterval = auditInterval
	leader, empty, follower := c.Start(1), c.Start(2), c.Start(3)
	topic = c.CreateTopic("t", tiered+" local.retention.bytes=1000000", leader, empty, follower)
	topic.Write("a b c d")
	c.Await("the uploads", func() bool { return topic.Manifest().End == 3 })
	failRequests(follower.Bucket, memstore.List, "")
	topic.Configure("local.retention.bytes=1")
	topic.AwaitOffloaded(3, leader, empty)
	topic.Configure("local.retention.bytes=1000000")
	follower.Bucket.SetHook(nil)
	c.Pass(rounds)
	wantLocalStart(c, topic, 0, follower)
	return topic, leader, follower
}

func TestAFollowerUploadsAgainWhatOnlyItHas(t *testing.T) {
	for name, harm := range harms {
		for _, suffix := range []string{".log", ".meta"} {
			t.Run(name+suffix, func(t *testing.T) {
				buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
					topic, leader, follower := onlyOnAFollower(c)
					failRequests(follower.Bucket, memstore.Put, ".log")
					for _, key := range c.Keys(topic.Folder().Prefix, suffix)[1:] {
						harm(c, key)
					}
					c.Await("the report", func() bool { return topic.StatusOn(leader).Unreadable != nil })
					topic.Configure("local.retention.bytes=1")
					c.Pass(3 * auditInterval)
					if start := topic.LogOn(follower).LocalLogStartOffset(); start > 1 {
						t.Fatalf("the follower has deleted the last copy of the records below offset %d", start)
					}
					c.WantError(topic.StatusOn(leader).Failure.Err, "ask broker 3 to upload")

					follower.Bucket.SetHook(nil)
					c.Await("the repair", func() bool { return topic.StatusOn(leader).Unreadable == nil })
					wantIntact(c, topic, 3)
					topic.AwaitOffloaded(3, follower)
					topic.Expect("0:a 1:b 2:c 3:d")
				})
			})
		}
	}
}

func TestAFollowerKeepsASegmentWhoseObjectIsMissingWithoutWordFromTheLeader(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, leader, follower := onlyOnAFollower(c)
		follower.Unreachable.Store(true)
		c.Lose(topic.Folder().Prefix + topic.Manifest().Segments[1].LogName())
		topic.Configure("local.retention.bytes=1")
		c.Pass(3 * auditInterval)
		wantLocalStart(c, topic, 1, follower)
		c.WantError(topic.StatusOn(leader).Unreadable, "offsets 1 to 1")

		follower.Unreachable.Store(false)
		topic.AwaitOffloaded(3, follower)
		wantIntact(c, topic, 3)
	})
}
