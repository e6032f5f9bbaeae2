package follower

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/protocol"
)

// startWithHistory restarts the node as cmd/node assembles it.
func (w *world) startWithHistory() {
	w.t.Helper()
	w.start(0)
	history, err := replay.NewHistory(w.replica)
	if err != nil {
		w.t.Fatal(err)
	}
	w.cfg.Replica, w.cfg.History = history, history
	w.learned = nil
}

func TestCommittedRecordsSurviveEveryRestart(t *testing.T) {
	for name, response := range map[string]func(w *world) any{
		"the leader's log is shorter": func(w *world) any {
			return w.fetched(1, 6, func(p *kmsg.FetchResponseTopicPartition) {
				p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = 5, 1
			})
		},
		"the leader has other records": func(w *world) any { return w.records(1, 6, 2, 3, "other") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.startWithHistory()
			w.script("c1:9093", w.refused(protocol.ErrNotLeaderForPartition, 1, 5, ""))
			for offset, topic := range []string{"a", "b", "c"} {
				w.script("c1:9093", w.records(1, 5, int64(offset), int64(offset+1), topic))
			}
			w.rounds(4)
			for range 3 {
				w.startWithHistory()
				w.script("c1:9093", w.refused(protocol.ErrFencedLeaderEpoch, 1, 6, ""))
				w.script("c1:9093", response(w))
				w.rounds(1)
				if err := w.round(t.Context()); err == nil || !strings.Contains(err.Error(), "have diverged") {
					t.Fatalf("got %v, want a divergence", err)
				}
				if leader, _ := w.Leader(); leader != protocol.NoNode || len(w.learned) > 0 || w.log.LEO() != 3 {
					t.Fatalf("the node names leader %d, has saved %v, and its log ends at %d", leader, w.learned, w.log.LEO())
				}
			}
		})
	}
}

func TestSnapshotBelowTheCommittedOffsetIsNotFetched(t *testing.T) {
	w := newWorld(t)
	w.startWithHistory()
	w.script("c1:9093", w.refused(protocol.ErrNotLeaderForPartition, 1, 5, ""))
	w.script("c1:9093", w.records(1, 5, 0, 3, "a", "b", "c"))
	w.rounds(2)
	w.startWithHistory()
	w.script("c1:9093", w.refused(protocol.ErrFencedLeaderEpoch, 1, 6, ""))
	for range 2 {
		w.script("c1:9093", w.fetched(1, 6, func(p *kmsg.FetchResponseTopicPartition) { p.SnapshotID.EndOffset, p.SnapshotID.Epoch = 2, 6 }))
	}
	w.rounds(2)
	if err := w.round(t.Context()); err == nil || !strings.Contains(err.Error(), "have diverged") {
		t.Fatalf("got %v, want a divergence", err)
	}
}

func TestRunningNodeRefusesAQuorumInALowerEpoch(t *testing.T) {
	w := newWorld(t)
	w.startWithHistory()
	w.script("c1:9093", w.refused(protocol.ErrNotLeaderForPartition, 1, 5, ""))
	w.script("c1:9093", w.records(1, 5, 0, 1, "a"))
	w.script("c1:9093", w.records(1, 5, 1, 2, "b"))
	w.rounds(3)
	own, _, err := w.cfg.History.LastCommitted()
	if err != nil || own == nil || !w.isVerified() {
		t.Fatalf("the node has not verified a committed batch: %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		hearEvery := func(interval time.Duration) (err error) {
			for i := 0; i < 20 && err == nil; i++ {
				time.Sleep(interval)
				err = w.checkEpoch(own, 1, 2)
			}
			return err
		}
		if err := hearEvery(time.Minute); err != nil {
			t.Errorf("single responses of deposed leaders stop the node: %v", err)
		}
		if err := hearEvery(time.Second); err == nil || !strings.Contains(err.Error(), "have diverged") {
			t.Errorf("got %v, want a divergence", err)
		}
	})
}
