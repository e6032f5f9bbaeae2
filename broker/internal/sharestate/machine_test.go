package sharestate

import (
	"testing"
	"time"
)

// apply handles a request for one share partition, replays its records, and returns the state.
func apply(t *testing.T, m *Machine, op Operation, state State) State {
	t.Helper()
	key := Key{Group: "g"}
	out := m.Handle(time.UnixMilli(1000), 1, Request{Operation: op, Key: key, State: state})
	if err := out.Replies[0].Err; err != nil {
		t.Fatal(err)
	}
	for _, r := range out.Records {
		m.Replay(r)
	}
	return m.entries[key].State
}

// A former group coordinator may still retry after its successor has assigned the partition.
func TestLateInitializationKeepsAcknowledgements(t *testing.T) {
	for _, start := range []int64{Unset, 0} {
		m := newTestMachine()
		apply(t, m, Initialize, State{StateEpoch: 3, StartOffset: start})
		apply(t, m, Write, State{StateEpoch: 3, StartOffset: 40})
		if got := apply(t, m, Initialize, State{StateEpoch: 3, StartOffset: start}); got.StartOffset != 40 {
			t.Errorf("a repeated initialization at %d moved the start offset from 40 to %d", start, got.StartOffset)
		}
		// Resets take effect, even if two have the same epoch.
		for _, reset := range []int64{0, 20, 0} {
			if got := apply(t, m, Initialize, State{StateEpoch: 4, StartOffset: reset}); got.StartOffset != reset {
				t.Errorf("the start offset is %d after a reset to %d", got.StartOffset, reset)
			}
		}
	}
}
