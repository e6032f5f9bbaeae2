package tier_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

// snapshot is the content of a bucket.
type snapshot map[string][]byte

func snapshotOf(c *buckettest.Cluster) snapshot {
	objects := make(snapshot)
	for _, key := range c.Keys("", "") {
		objects[key] = get(c, key)
	}
	return objects
}

// swap replaces the content of the bucket, and returns the previous one.
func swap(c *buckettest.Cluster, objects snapshot) snapshot {
	before := snapshotOf(c)
	c.Lose(c.Keys("", "")...)
	for key, data := range objects {
		put(c, key, data)
	}
	return before
}

func wantLocalStart(c *buckettest.Cluster, topic *buckettest.Topic, want int64, brokers ...*buckettest.Broker) {
	c.T.Helper()
	for _, b := range brokers {
		if start := topic.LogOn(b).LocalLogStartOffset(); start != want {
			c.T.Errorf("the records of broker %d begin at offset %d, want %d", b.ID, start, want)
		}
	}
}

func TestNothingIsCommittedOrDeletedWithAnotherStore(t *testing.T) {
	for name, lagging := range map[string]bool{"an empty one": false, "a lagging copy": true} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				leader, follower := c.Start(1), c.Start(2)
				topic := c.CreateTopic("t", tiered, leader, follower)
				topic.Write("a b")
				topic.AwaitOffloaded(1, leader, follower)
				var other snapshot
				if lagging {
					other = snapshotOf(c)
				}
				topic.Write("c")
				topic.AwaitOffloaded(2, leader, follower)

				own := swap(c, other)
				manifests := len(c.Keys("", ".json"))
				topic.Write("d e")
				c.Pass(2 * rounds)
				wantLocalStart(c, topic, 2, leader, follower)
				if keys := c.Keys("", ".json"); len(keys) != manifests {
					t.Errorf("the other store has got manifests: %v", keys)
				}
				if lagging {
					c.WantError(topic.StatusOn(leader).Failure.Err, "has lost the manifest that this leader has committed")
				} else {
					c.WantError(leader.Tier.Status().Bucket.Err, "lacks this cluster's identity object")
				}

				swap(c, own)
				topic.AwaitOffloaded(4, leader, follower)
				topic.Expect("0:a 1:b 2:c 3:d 4:e")
				c.Must(topic.StatusOn(leader).Unreadable)
			})
		})
	}
}

// The store is another one for a few of the leader's requests, at each possible place.
func TestABriefSwapOfTheStoreLosesNoRecord(t *testing.T) {
	for first := range 14 {
		for _, length := range []int{1, 3, 8} {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				b := c.Start(1)
				topic := c.CreateTopic("t", tiered, b)
				topic.Write("a b")
				topic.AwaitOffloaded(1, b)
				var mu sync.Mutex
				var hidden snapshot
				requests := 0
				b.Bucket.SetHook(func(context.Context, memstore.Request) error {
					mu.Lock()
					defer mu.Unlock()
					if requests == first || requests == first+length {
						hidden = swap(c, hidden)
					}
					requests++
					return nil
				})
				topic.Write("c")
				topic.AwaitOffloaded(2, b)
				topic.Write("d e f")
				topic.AwaitOffloaded(5, b)
				topic.Expect("0:a 1:b 2:c 3:d 4:e 5:f")
			})
		}
	}
}

func TestAFollowerDeletesNothingForAStoreWithoutTheMarker(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", tiered+" local.retention.bytes=1000000", leader, follower)
		topic.Write("a b c")
		c.Await("the uploads", func() bool { return topic.Manifest().End == 2 })
		c.Lose(c.Stored().MarkerKey())
		topic.Configure("local.retention.bytes=1")
		c.Pass(rounds)
		wantLocalStart(c, topic, 0, leader, follower)
	})
}

func TestALeaderUploadsAgainWhatABucketThatWentBackLacks(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered+" local.retention.bytes=1000000", b)
		topic.Write("a b")
		c.Await("the upload", func() bool { return topic.Manifest().End == 1 })
		older := snapshotOf(c)
		topic.Write("c d")
		c.Await("the uploads", func() bool { return topic.Manifest().End == 3 })
		swap(c, older)
		topic.Write("e")
		c.Pass(2 * rounds)
		wantIntact(c, topic, 4)
	})
}

// wantIntact reads the newest manifest and its segments from the bucket.
func wantIntact(c *buckettest.Cluster, topic *buckettest.Topic, segments int) {
	c.T.Helper()
	m, folder := topic.Manifest(), topic.Folder()
	if len(m.Segments) != segments {
		c.T.Errorf("the manifest has %+v, want %d segments", m.Segments, segments)
	}
	for _, s := range m.Segments {
		index, err := folder.ReadIndex(c.T.Context(), s)
		c.Must(err)
		c.Must(folder.ReadBlocks(c.T.Context(), s, index.Blocks, func(n int64) []byte { return make([]byte, n) }, func(int, []byte) {}))
		_, err = folder.ReadProducers(c.T.Context(), s)
		c.Must(err)
	}
}

const auditInterval = 10 * time.Second

var harms = map[string]func(c *buckettest.Cluster, key string){
	"missing":  func(c *buckettest.Cluster, key string) { c.Lose(key) },
	"short":    func(c *buckettest.Cluster, key string) { put(c, key, get(c, key)[:10]) },
	"changed":  func(c *buckettest.Cluster, key string) { c.Bucket.Corrupt(key, int64(len(get(c, key))-3)) },
	"archived": func(c *buckettest.Cluster, key string) { c.Bucket.Archive(key) },
}

func TestTheAuditUploadsAgainWhatTheLeaderHas(t *testing.T) {
	for name, harm := range harms {
		for _, suffix := range []string{".log", ".meta", ".json"} {
			t.Run(name+suffix, func(t *testing.T) {
				buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
					c.AuditInterval = auditInterval
					b := c.Start(1)
					topic := c.CreateTopic("t", tiered+" local.retention.bytes=1000000", b)
					topic.Write("a b c d")
					c.Await("the uploads", func() bool { return topic.Manifest().End == 3 })
					failRequests(c.Bucket, memstore.Put, "")
					key := c.Keys(topic.Folder().Prefix, suffix)[0]
					harm(c, key)
					c.Await("the report", func() bool { return topic.StatusOn(b).Unreadable != nil })
					c.WantError(topic.StatusOn(b).Unreadable, key)

					c.Bucket.SetHook(nil)
					c.Await("the repair", func() bool { return topic.StatusOn(b).Unreadable == nil })
					wantIntact(c, topic, 3)
				})
			})
		}
	}
}

func TestTheAuditReportsAFaultUntilTheObjectIsRestored(t *testing.T) {
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				c.AuditInterval = auditInterval
				first, second := c.Start(1), c.Start(2)
				topic := c.CreateTopic("t", tiered, first, second)
				topic.Write("a b c d")
				topic.AwaitOffloaded(3, first, second)
				key := topic.Folder().Prefix + topic.Manifest().Segments[1].LogName()
				data := get(c, key)
				harm(c, key)
				for _, isr := range [][]*buckettest.Broker{{first, second}, {second, first}} {
					topic.Elect(isr...)
					c.Pass(3 * auditInterval)
					c.WantError(topic.StatusOn(isr[0]).Unreadable, "offsets 1 to 1")
				}
				topic.Write("e") // one lost object does not stop tiering
				topic.AwaitOffloaded(4, first, second)

				put(c, key, data)
				c.Await("the end of the report", func() bool { return topic.StatusOn(second).Unreadable == nil })
			})
		})
	}
}

func TestTheAuditOfABrokerThatRestartsOftenReachesEverySegment(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.AuditInterval = 2 * time.Second
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b c d e")
		topic.AwaitOffloaded(4, b)
		var mu sync.Mutex
		read := make(map[string]bool)
		b.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			mu.Lock()
			defer mu.Unlock()
			if r.Op == memstore.Get && strings.HasSuffix(r.Key, ".log") {
				read[r.Key] = true
			}
			return nil
		})
		c.Await("a read of each segment", func() bool {
			b.Stop()
			b.Start()
			c.Pass(c.AuditInterval + 650*time.Millisecond) // enough for one segment
			mu.Lock()
			defer mu.Unlock()
			return len(read) == 4
		})
	})
}

func TestAuditEstimatesItsPass(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.AuditInterval = time.Hour
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b c d e f g h i j k")
		topic.AwaitOffloaded(10, b)
		if got := b.Tier.AuditPassSeconds(); got != 3 {
			t.Errorf("a pass takes %d s, want 3 for 30 requests", got)
		}
	})
}
