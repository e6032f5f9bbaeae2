//go:build integration

package replication

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
)

// produceOneBatch writes records of a size as one batch.
func produceOneBatch(w *harness.World, topic string, count, size int) {
	w.T.Helper()
	client := w.NewClient(kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(5<<20))
	defer client.Close()
	first := kgo.AbortingFirstErrPromise(client)
	for range count {
		client.Produce(w.Within(), &kgo.Record{Topic: topic, Value: make([]byte, size)}, first.Promise())
	}
	check.NoError(w.T, errors.Join(client.Flush(w.Within()), first.Err()))
}

func TestMoveAfterDeletionInsideBatch(t *testing.T) {
	t.Parallel()
	w := start(t)
	w.CreateOn("t", []int32{1})
	produceOneBatch(w, "t", 10, 1)
	req := requests.DeleteRecords("t", 0, 5)
	req.TimeoutMillis = 15_000
	lowWatermark := func(id int32) int64 {
		return harness.AskAt[*kmsg.DeleteRecordsResponse](w, id, req).Topics[0].Partitions[0].LowWatermark
	}
	if got := lowWatermark(1); got != 5 {
		t.Fatalf("low watermark %d", got)
	}
	w.Move("t", []int32{2})
	w.AwaitISR("t", 2)
	req.Topics[0].Partitions[0].Offset = 0
	w.Await("log start offset 5 on the new leader", func() bool { return lowWatermark(2) == 5 })
	if got := w.Consume("t", 5); len(got) != 5 {
		t.Errorf("%d records", len(got))
	}
}

func TestMoveAfterLoweringSegmentBytes(t *testing.T) {
	t.Parallel()
	w := start(t, "message.max.bytes=5000000", "replica.fetch.max.bytes=10000000")
	w.CreateOn("t", []int32{1})
	produceOneBatch(w, "t", 3, 1_000_000)
	produceLarge(w, "t", 47)
	setTopic(w, "t", "segment.bytes=1048576")
	w.Move("t", []int32{2})
	w.AwaitISR("t", 2)
	if got := w.Consume("t", 50); len(got) != 50 {
		t.Errorf("%d records", len(got))
	}
}

func TestMoveWithLargeFetchResponses(t *testing.T) {
	harness.Soak(t)
	w := start(t, "fetch.max.bytes=209715200", "replica.fetch.response.max.bytes=209715200", "replica.fetch.max.bytes=209715200")
	w.CreateOn("t", []int32{1})
	produceLarge(w, "t", 2200)
	w.Move("t", []int32{2})
	w.AwaitISR("t", 2)
}
