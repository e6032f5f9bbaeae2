package tier_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

// save returns a function that puts an object back, as an operator would.
func save(c *buckettest.Cluster, key string) (putBack func()) {
	body, err := c.Stored().Store.Get(c.T.Context(), key, 0, objectstore.ToEnd)
	c.Must(err)
	defer body.Close()
	data, err := io.ReadAll(body)
	c.Must(err)
	return func() { c.Must(c.Stored().Store.Put(c.T.Context(), key, objectstore.Bytes(data))) }
}

func TestALeaderWritesNothingWhileItsManifestIsLost(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)
		b.Stop()
		putBack := save(c, topic.Folder().Prefix+topic.Manifest().ID.ManifestName())
		c.Lose(c.Keys(topic.Folder().Prefix, ".json")...)

		puts := c.Bucket.Counts().Puts
		b.Start()
		topic.Elect(b)
		c.Pass(rounds)
		topic.Write("d e")
		c.Pass(2 * buckettest.DeleteDelay)
		c.WantError(topic.StatusOn(b).Failure.Err, "offsets 0 to 1 are not on this broker")
		if counts := c.Bucket.Counts(); counts.Puts != puts || len(c.Keys(topic.Folder().Prefix, ".log")) != 2 {
			t.Errorf("the leader has changed the bucket, which has %v", c.Keys(topic.Folder().Prefix, ""))
		}

		putBack()
		topic.AwaitOffloaded(4, b)
		topic.Expect("0:a 1:b 2:c 3:d 4:e")
	})
}

// overwrite returns a topic whose first broker is stopped, and lacks the offsets 2 to 4 of its own history,
// because the second has replaced them in the manifest.
func overwrite(c *buckettest.Cluster) (_ *buckettest.Topic, first *buckettest.Broker) {
	topic, first, second := diverge(c)
	leadWithoutBucket(c, topic, second, "u v w x y")
	topic.AwaitOffloaded(6, second)
	second.Stop()
	return topic, first
}

func TestALeaderReclaimsItsOverwrittenSegments(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, first := overwrite(c)
		leadWithoutBucket(c, topic, first, "g")
		topic.AwaitOffloaded(6, first)
		topic.Expect("0:a 1:b 2:c 3:d 4:e 5:f 6:g")
	})
}

func TestALeaderWithAnOpenGapNeitherTakesOverNorRepeatsItsDownloads(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic, first := overwrite(c)
		lost := topic.Folder().Prefix + topic.Manifest().Abandoned[0].LogName()
		putBack := save(c, lost)
		c.Lose(lost)
		var downloads atomic.Int32
		first.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op == memstore.Get && strings.HasSuffix(r.Key, ".log") && r.Key != lost {
				downloads.Add(1)
			}
			return nil
		})

		leadWithoutBucket(c, topic, first, "g")
		c.Pass(rounds)
		before := topic.Manifest().ID
		topic.Elect(first) // in this epoch the manifest matches the log, so only the gap needs a takeover
		c.Pass(rounds)
		c.WantError(topic.StatusOn(first).Failure.Err, "offsets 2 to 4 are not on this broker")
		searched := downloads.Load()
		c.Pass(rounds)
		if id := topic.Manifest().ID; id != before {
			t.Errorf("the leader has committed the manifest %v despite the gap", id)
		}

		putBack()
		topic.AwaitOffloaded(6, first)
		if got := downloads.Load(); got != searched {
			t.Errorf("the leader has made %d downloads after its first search", got-searched)
		}
		topic.Expect("0:a 1:b 2:c 3:d 4:e 5:f 6:g")
	})
}
