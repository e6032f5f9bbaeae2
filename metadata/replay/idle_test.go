package replay

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/raftlog"
)

// commit applies one entry per line, in the current term.
func (w *world) commit(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		if got := w.apply([]raftlog.Entry{w.entry([]string{line}, w.term)}); strings.HasPrefix(got, "error") {
			w.t.Fatal(got)
		}
	}
}

// restart starts the node on its log as cmd/node does. Raft has repeated nothing yet.
func (w *world) restart(observer bool) *History {
	w.t.Helper()
	keep := KeepFunc(func(reason string) error {
		w.t.Errorf("a copy was kept because %s", reason)
		return nil
	})
	var err error
	if w.r, err = New(Config{Log: w.log, FS: w.fs, Dir: metadataDir, Observer: observer, Keep: &keep}, zerolog.Nop()); err != nil {
		w.t.Fatal(err)
	}
	h, err := NewHistory(w.r)
	if err != nil {
		w.t.Fatal(err)
	}
	return h
}

func TestSecondSnapshotOfAnEpochKeepsNoCopy(t *testing.T) {
	leader, w := newWorld(t), newWorld(t)
	for i, line := range []string{"topic a 1", "topic b 2"} {
		leader.commit(line)
		if err := errors.Join(leader.takeSnapshot(uint64(i+1)), w.installFrom(leader, true)); err != nil {
			t.Fatal(err)
		}
		w.restart(false) // From now on, a copy fails the test.
	}
}

func TestLogIsNotTrimmedWhileItIsCopied(t *testing.T) {
	w := newWorld(t)
	cfg := w.log.Config()
	cfg.RetentionBytes = 0
	w.log.SetConfig(cfg)
	w.commit("topic a 1")
	if err := errors.Join(w.log.Roll(), w.takeSnapshot(1)); err != nil {
		t.Fatal(err)
	}
	w.commit("topic b 2")
	w.r.cfg.Keep = new(KeepFunc(func(string) error {
		w.r.trim()
		return nil
	}))
	if err := w.r.keep("a test"); err != nil || w.log.LogStartOffset() != 0 {
		t.Errorf("after the copy, the log starts at %d, %v", w.log.LogStartOffset(), err)
	}
	if w.r.trim(); w.log.LogStartOffset() != 1 {
		t.Errorf("after a later trim, the log starts at %d", w.log.LogStartOffset())
	}
}

// idleWorld has a log whose last change is at offset 2, followed by three NoOpRecords.
func idleWorld(t *testing.T) *world {
	w := newWorld(t)
	w.commit("topic a 1", "noop", "topic b 2", "noop", "noop", "noop")
	return w
}

func TestVoterGivesUpOnlyItsIdleTail(t *testing.T) {
	// common is the number of entries that the quorum has too.
	for common, wantDiverged := range map[int]bool{2: true, 3: false, 4: false, 6: false} {
		w := idleWorld(t)
		w.restart(false)
		if got := w.r.Image().Offset(); got != 2 || w.log.LEO() != 6 || !w.r.IsLastApplied(w.entries[2].Data) {
			t.Fatalf("the voter starts at offset %d with a log up to %d, or does not protect its last change", got, w.log.LEO())
		}
		w.entries, w.term = w.entries[:common], 2
		w.entry([]string{"topic c 3"}, w.term)
		got := w.apply(w.entries)
		if diverged := strings.Contains(got, "has diverged"); diverged != wantDiverged {
			t.Fatalf("with %d common entries: %s", common, got)
		}
		end, topics := int64(common+1), 3
		if wantDiverged {
			end, topics = 6, 2
		}
		w.reopen(t)
		if w.log.LEO() != end || w.r.Image().NumTopics() != topics {
			t.Errorf("with %d common entries, the log ends at %d and has %d topics", common, w.log.LEO(), w.r.Image().NumTopics())
		}
	}
}

func TestFetchingNodeGivesUpOnlyItsIdleTail(t *testing.T) {
	for _, observer := range []bool{true, false} {
		w := idleWorld(t)
		if err := w.restart(true).Advance(6); err != nil {
			t.Fatal(err)
		}
		h := w.restart(observer)
		if witness, _, err := h.LastCommitted(); err != nil || witness.BaseOffset() != 2 {
			t.Fatalf("observer %t: the leader is not asked for the last change: %v", observer, err)
		}
		if err := h.Truncate(1, 2); err == nil || !strings.Contains(err.Error(), "have diverged") || w.log.LEO() != 6 {
			t.Errorf("observer %t: the truncation of a change returned %v, and the log ends at %d", observer, err, w.log.LEO())
		}
		if err := h.Truncate(1, 4); err != nil {
			t.Fatal(err)
		}
		if err := h.Advance(9); err != nil || w.log.LEO() != 4 || h.Image().Offset() != 3 {
			t.Errorf("observer %t: the log ends at %d and the image at %d: %v", observer, w.log.LEO(), h.Image().Offset(), err)
		}
	}
}

func TestIdleTailIsBounded(t *testing.T) {
	w := idleWorld(t)
	if err := w.takeSnapshot(6); err != nil {
		t.Fatal(err)
	}
	w.commit("noop")
	if got := w.restart(false).Replayed(); got != 6 {
		t.Errorf("the tail starts at %d, want the end of the checkpoint", got)
	}
	w = idleWorld(t)
	w.commit(slices.Repeat([]string{"noop"}, maxIdleTail)...)
	if got := w.log.LEO() - w.restart(false).Replayed(); got != maxIdleTail {
		t.Errorf("the tail has %d records, want %d", got, maxIdleTail)
	}
}

func TestTakeoverIncludesTheIdleTail(t *testing.T) {
	w := idleWorld(t)
	if _, err := w.restart(false).Inherit(); err != nil || w.r.Image().Offset() != 5 {
		t.Errorf("the inherited state ends at offset %d: %v", w.r.Image().Offset(), err)
	}
}
