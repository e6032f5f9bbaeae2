package tier_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

const (
	tiered = buckettest.Tiered
	// rounds is enough time for all tasks that are due.
	rounds = 5 * buckettest.Interval
)

var down = memstore.Faults{Down: true}

// failRequests makes a bucket fail one type of request for the keys with a suffix.
func failRequests(bucket *memstore.Store, op memstore.Op, suffix string) {
	bucket.SetHook(func(_ context.Context, r memstore.Request) error {
		if r.Op == op && strings.HasSuffix(r.Key, suffix) {
			return memstore.ErrInjected
		}
		return nil
	})
}

func TestClosedSegmentsMoveToTheBucketAndAreReadBack(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", tiered, leader, follower)
		topic.Write("a b,c d e")
		topic.AwaitOffloaded(4, leader, follower)
		if s := topic.StatusOn(leader); s.LogStartOffset != 0 || s.UploadedEnd != 4 || s.RemoteSegments != 3 || s.LagSegments != 0 || !s.Known {
			t.Errorf("the leader reports %#v, want three uploaded segments up to offset 4", s)
		}
		if puts := follower.Bucket.Counts().Puts; puts != 0 {
			t.Errorf("the follower has written %d objects", puts)
		}
		topic.Expect("0:a 1:b 2:c 3:d 4:e")
	})
}

func TestLocalSegmentsStayUntilTheirManifestIsCommitted(t *testing.T) {
	for _, suffix := range []string{".log", ".meta", ".json"} {
		t.Run(suffix, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				leader, follower := c.Start(1), c.Start(2)
				topic := c.CreateTopic("t", tiered, leader, follower)
				topic.Write("a b")
				topic.AwaitOffloaded(1, leader, follower)

				failRequests(c.Bucket, memstore.Put, suffix)
				topic.Write("c d")
				c.Pass(rounds)
				for _, b := range []*buckettest.Broker{leader, follower} {
					if start := topic.LogOn(b).LocalLogStartOffset(); start != 1 {
						t.Errorf("the records of broker %d begin at offset %d, want 1", b.ID, start)
					}
				}
				if s := topic.StatusOn(leader); s.Failure.Err == nil || s.LagSegments != 2 || s.WaitingSince.IsZero() {
					t.Errorf("the leader reports %#v, want a failure and two waiting segments", s)
				}

				c.Bucket.SetHook(nil)
				topic.AwaitOffloaded(3, leader, follower)
				c.Must(topic.StatusOn(leader).Failure.Err)
				topic.Expect("0:a 1:b 2:c 3:d")
			})
		})
	}
}

func TestAFollowerDeletesOnlyWhatItFindsInTheBucketItself(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		follower.Bucket.SetFaults(down)
		topic := c.CreateTopic("t", tiered, leader, follower)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, leader)
		c.Pass(rounds)
		if start := topic.LogOn(follower).LocalLogStartOffset(); start != 0 || follower.Tier.Status().Bucket.Err == nil {
			t.Errorf("the follower's records begin at offset %d, and it reports %+v", start, follower.Tier.Status().Bucket)
		}
		follower.Bucket.SetFaults(memstore.Faults{})
		topic.AwaitOffloaded(2, follower)
	})
}

func TestOnlyStableRecordsAreUploaded(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", tiered, leader, follower)
		wantUploaded := func(why string, want int64) {
			t.Helper()
			c.Pass(rounds)
			if end := topic.Manifest().End; end != want {
				t.Errorf("%s, the bucket has the records up to offset %d, want %d", why, end, want)
			}
		}
		topic.Write("a")
		producer := topic.Producer(7)
		producer.Write("b c")
		wantUploaded("with an open transaction", 1)

		producer.Commit()
		follower.Stop()
		topic.WriteUncommitted("d e f")
		wantUploaded("with a stopped member of the ISR", 4)

		topic.Elect(leader)
		wantUploaded("with all records committed", 6)
	})
}

func TestUploadedSegmentsStayForTheLocalRetention(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.SmallSegments+" remote.storage.enable=true local.retention.ms=30000", b)
		topic.Write("a b c")
		c.Pass(29 * time.Second)
		if s := topic.StatusOn(b); s.UploadedEnd != 2 || s.LocalLogStartOffset != 0 {
			t.Errorf("got %#v, want two uploaded segments that are still local", s)
		}
		topic.AwaitOffloaded(3, b) // the active segment is closed once it is that old
		topic.Expect("0:a 1:b 2:c")
	})
}

func TestALostObjectIsUploadedAgainBeforeItsSegmentIsDeleted(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered+" local.retention.bytes=1000000", b)
		topic.Write("a b c d")
		c.Await("the uploads", func() bool { return topic.Manifest().End == 3 })
		c.Lose(topic.Folder().Prefix + topic.Manifest().Segments[1].LogName())
		topic.Configure("local.retention.bytes=1")
		topic.AwaitOffloaded(3, b)
		topic.Expect("0:a 1:b 2:c 3:d")
	})
}

func TestAnUnreliableBucketLosesNoRecord(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		c.Bucket.SetFaults(memstore.Faults{Delay: 50 * time.Millisecond, LoseRequest: 0.03, LoseResponse: 0.03, SlowDown: 0.03, LandLate: 0.03, Repeat: 0.03})
		topic := c.CreateTopic("t", tiered, first, second)
		topic.Write("a b c d e f")
		topic.AwaitOffloaded(5, first)
		topic.Elect(second, first)
		topic.Write("g h i j")
		topic.AwaitOffloaded(9, first, second)
		topic.Expect("0:a 1:b 2:c 3:d 4:e 5:f 6:g 7:h 8:i 9:j")
		if keys := c.Bucket.Conflicts(); len(keys) > 0 {
			t.Errorf("these objects were written with two contents: %v", keys)
		}
	})
}
