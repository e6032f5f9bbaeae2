//go:build integration

package groups

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

func TestLagOfShareGroup(t *testing.T) {
	t.Parallel()
	w := newObserved(t, harness.StartLed(t, 2, lagSettings...))
	w.CreateOn("jobs", []int32{2})
	grouptest.Configure(w.World, "workers", "share.auto.offset.reset", "earliest")
	w.produce("jobs", 0, "key", 3*hour, 2*hour, hour)
	consumer := w.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	records := consumer.PollFetches(w.Within()).Records()
	if len(records) != 3 {
		t.Fatalf("the first poll returned %d records, want 3", len(records))
	}
	accept := func(offset int) {
		records[offset].Ack(kgo.AckAccept)
		check.NoError(t, consumer.FlushAcks(w.Within()))
	}
	w.awaitLag("workers", "jobs", 3, 3*hour)
	accept(0)
	w.awaitLag("workers", "jobs", 2, 2*hour)
	accept(2)
	w.awaitLag("workers", "jobs", 1, 2*hour)
	accept(1)
	w.awaitLag("workers", "jobs", 0, 0)
}
