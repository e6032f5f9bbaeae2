package fetcher

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestDeniedPartitionIsReportedAndReconnects(t *testing.T) {
	run(t, 1, func(w *world) {
		for began := time.Now(); time.Since(began) < 8*time.Second; {
			if time.Since(began) < 4*time.Second && (w.dials.Load() > 1 || len(w.pool.Stalls()) > 0) {
				t.Error("a short failure counts as a stall")
			}
			w.fetch(t)
			w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(protocol.ErrUnknownTopicID) })
		}
		w.fetch(t)
		if stalls := w.pool.Stalls(); w.dials.Load() != 2 || len(stalls) != 1 || stalls[0].Reason != "UNKNOWN_TOPIC_ID" {
			t.Errorf("%d dials, stalls %v", w.dials.Load(), stalls)
		}
		w.responses <- response(9, func(*kmsg.FetchResponseTopicPartition) {})
		w.fetch(t)
		if stalls := w.pool.Stalls(); len(stalls) > 0 {
			t.Errorf("stalls after recovery: %v", stalls)
		}
	})
}
