package tier_test

import (
	"errors"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
)

func TestRemoteReadsSkipAbortedTransactions(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		committing, aborting := topic.Producer(1), topic.Producer(2)
		committing.Write("a")
		aborting.Write("x")
		committing.Write("b")
		aborting.Write("y")
		aborting.Abort()
		committing.Commit()
		topic.Write("c")
		topic.AwaitOffloaded(6, b)
		topic.Expect("0:a 2:b 6:c")
	})
}

func TestALostOrDamagedObjectIsAStorageError(t *testing.T) {
	for name, harm := range map[string]func(c *buckettest.Cluster, key string, size int64){
		"lost": func(c *buckettest.Cluster, key string, _ int64) { c.Lose(key) },
		"damaged": func(c *buckettest.Cluster, key string, size int64) {
			c.Must(c.Bucket.Put(c.T.Context(), key, objectstore.Bytes(make([]byte, size))))
		},
	} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				b := c.Start(1)
				topic := c.CreateTopic("t", tiered, b)
				topic.Write("a b c d")
				topic.AwaitOffloaded(3, b)
				segment := topic.Manifest().Segments[1]
				harm(c, topic.Folder().Prefix+segment.LogName(), segment.Bytes)
				if got, err := topic.Read(); got != "0:a" || protocol.CodeOf(err) != protocol.ErrKafkaStorageError {
					t.Errorf("a consumer gets %q and %v, want the first record and KAFKA_STORAGE_ERROR", got, err)
				}
				c.WantError(topic.StatusOn(b).Unreadable, segment.LogName())
			})
		})
	}
}

func TestAReaderWaitsForTheBucketAndThenGetsAnError(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		topic.Write("a b")
		topic.AwaitOffloaded(1, b)
		c.Bucket.SetFaults(down)
		began := time.Now()
		if got, err := topic.Read(); got != "" || protocol.CodeOf(err) != protocol.ErrKafkaStorageError || time.Since(began) < 30*time.Second {
			t.Errorf("a consumer gets %q and %v after %v, want KAFKA_STORAGE_ERROR after 30 s", got, err, time.Since(began))
		}
		c.Bucket.SetFaults(memstore.Faults{})
		c.Await("a read", func() bool { _, err := topic.Read(); return err == nil })
		topic.Expect("0:a 1:b")
	})
}

func TestOffsetsAreFoundInRemoteSegments(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		began := time.Now().UnixMilli()
		for _, value := range []string{"a", "b", "c", "d"} {
			topic.Write(value)
			c.Pass(time.Second)
		}
		topic.AwaitOffloaded(3, b)
		find := func(timestamp int64) (int64, error) {
			found, err := topic.Leader().FindOffset(t.Context(), replica.ListOffsetRequest{Timestamp: timestamp, Client: true, CurrentLeaderEpoch: -1})
			return found.Offset, err
		}

		c.Bucket.SetFaults(down)
		if _, err := find(began); !errors.Is(err, protocol.ErrRequestTimedOut) {
			t.Errorf("without the bucket, a lookup returns %v, want REQUEST_TIMED_OUT", err)
		}
		c.Bucket.SetFaults(memstore.Faults{})
		for timestamp, want := range map[int64]int64{
			began: 0, began + 1: 1, began + 2000: 2, began + 2001: 3, began + 3001: -1,
			replica.MaxTimestamp: 3, replica.EarliestTimestamp: 0, replica.EarliestLocal: 3, replica.LatestTiered: 2, replica.EarliestPendingUpload: 3,
		} {
			if got, err := find(timestamp); got != want || err != nil {
				t.Errorf("the timestamp %d gives offset %d and %v, want %d", timestamp, got, err, want)
			}
		}
	})
}
