package server

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol/batch"
)

func producedBatch(t *testing.T, topic string, partition int32, producer batch.Producer) ProducedBatch {
	t.Helper()
	builder := batch.NewBuilder(batch.Options{Producer: &producer})
	builder.Append(batch.Record{Value: []byte("value")})
	records, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return ProducedBatch{Topic: topic, Partition: partition, Records: records}
}

func TestOnlyTheNextBatchFollowsARefusedOne(t *testing.T) {
	// The sequence wraps after the refused batch.
	refused := producedBatch(t, "t", 0, batch.Producer{ID: 7, BaseSequence: math.MaxInt32})
	next := producedBatch(t, "t", 0, batch.Producer{ID: 7})
	unrelated := map[string]ProducedBatch{
		"another topic":     producedBatch(t, "u", 0, batch.Producer{ID: 7}),
		"another partition": producedBatch(t, "t", 1, batch.Producer{ID: 7}),
		"another producer":  producedBatch(t, "t", 0, batch.Producer{ID: 8}),
		"another epoch":     producedBatch(t, "t", 0, batch.Producer{ID: 7, Epoch: 1}),
		"a truncated batch": {Topic: "t", Records: next.Records[:30]},
	}
	var c Conn
	c.NoteRefusedBatch(refused)
	for name, b := range unrelated {
		if c.FollowsRefusedBatch(b) {
			t.Errorf("%s follows the refused batch", name)
		}
	}
	if !c.FollowsRefusedBatch(next) {
		t.Error("the next batch does not follow the refused one")
	}
	if c.FollowsRefusedBatch(refused) || c.FollowsRefusedBatch(next) {
		t.Error("the retry did not end the refusal")
	}
}

func TestRefusalsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Conn
		for partition := range int32(2 * maxRefusals) {
			c.NoteRefusedBatch(producedBatch(t, "t", partition, batch.Producer{ID: 7}))
		}
		next := producedBatch(t, "t", 2*maxRefusals-1, batch.Producer{ID: 7, BaseSequence: 1})
		if !c.FollowsRefusedBatch(next) || len(c.refusals.byKey) != maxRefusals {
			t.Errorf("%d refusals are remembered, want %d that include the last", len(c.refusals.byKey), maxRefusals)
		}
		time.Sleep(retryWindow)
		if c.FollowsRefusedBatch(next) || c.refusals.byKey != nil {
			t.Errorf("%d refusals remain after the retry window", len(c.refusals.byKey))
		}
	})
}
