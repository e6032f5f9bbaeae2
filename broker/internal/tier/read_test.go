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
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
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

func TestARetriedBatchThatIsOnlyRemoteGetsItsOriginalOffset(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", tiered, b)
		send := func(sequence int32) (replica.Appended, error) {
			builder := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: 7, BaseSequence: sequence}})
			builder.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
			built, err := builder.Build()
			c.Must(err)
			return topic.Leader().AppendAsLeader(built, false, storage.AppendOptions{})
		}
		for sequence := range int32(6) {
			_, err := send(sequence)
			c.Must(err)
			topic.Write("other")
		}
		topic.AwaitOffloaded(11, b)
		b.Stop()
		b.Start()
		topic.Elect(b)

		c.Bucket.SetFaults(down)
		if _, err := send(9); protocol.CodeOf(err) != protocol.ErrOutOfOrderSequenceNumber {
			t.Errorf("a gap gets %v, want OUT_OF_ORDER_SEQUENCE_NUMBER without the bucket", err)
		}
		if _, err := send(3); protocol.CodeOf(err) != protocol.ErrRequestTimedOut {
			t.Errorf("while the bucket is down, a retry gets %v, want REQUEST_TIMED_OUT", err)
		}
		c.Bucket.SetFaults(memstore.Faults{})
		retry := func(sequence int32) (got replica.Appended, err error) {
			c.Await("a final response", func() bool {
				got, err = send(sequence)
				return protocol.CodeOf(err) != protocol.ErrRequestTimedOut
			})
			return got, err
		}
		for _, sequence := range []int32{3, 1, 2, 4, 5} {
			if got, err := retry(sequence); err != nil || !got.Duplicate || got.FirstOffset != int64(2*sequence) {
				t.Errorf("the retry of sequence %d gets %+v and %v, want a duplicate at offset %d", sequence, got, err, 2*sequence)
			}
		}
		if _, err := retry(0); protocol.CodeOf(err) != protocol.ErrOutOfOrderSequenceNumber {
			t.Errorf("the sixth last batch gets %v, want OUT_OF_ORDER_SEQUENCE_NUMBER as in a local log", err)
		}
	})
}
