package sharestate

import (
	"errors"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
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

// A snapshot of a share partition whose records are all acknowledged looks like the result of a reset.
func TestLateInitializationKeepsAcknowledgementsAfterASnapshot(t *testing.T) {
	for writes := int64(1); writes <= 6; writes++ {
		for _, isCold := range []bool{false, true} {
			m := newTestMachine()
			m.cfg.UpdatesPerSnapshot = 2
			apply(t, m, Initialize, State{StateEpoch: 3})
			for start := int64(1); start <= writes; start++ {
				apply(t, m, Write, State{StateEpoch: 3, StartOffset: start})
			}
			if isCold {
				for _, r := range m.snapshotAll(time.UnixMilli(2000)).Records {
					m.Replay(r)
				}
			}
			if got := apply(t, m, Initialize, State{StateEpoch: 3}); got.StartOffset != writes {
				t.Errorf("cold snapshot %t: a repeated initialization moved the start offset from %d to %d", isCold, writes, got.StartOffset)
			}
			if got := apply(t, m, Initialize, State{StateEpoch: 4}); got.StartOffset != 0 {
				t.Errorf("the start offset is %d after a reset to 0", got.StartOffset)
			}
		}
	}
}

func TestMissingStateIsRecognizedByItsMessage(t *testing.T) {
	for leaderEpoch, want := range map[protocol.LeaderEpoch]bool{0: true, -1: false} {
		out := newTestMachine().Handle(time.UnixMilli(1000), 1, Request{Operation: Read, State: State{LeaderEpoch: leaderEpoch}})
		if err := out.Replies[0].Err; !errors.Is(err, protocol.ErrInvalidRequest) || IsNotInitialized(err) != want {
			t.Errorf("a read with the leader epoch %d gets %v", leaderEpoch, err)
		}
	}
}

func TestFragmentedStateLeavesRoomForOthers(t *testing.T) {
	m := newTestMachine()
	apply(t, m, Initialize, State{})
	memory := m.cfg.Memory
	memory.Add(memory.Limit() / 4 * 3)
	separate := func(n int) (state State) {
		for i := range int64(n) {
			state.Batches = append(state.Batches, Batch{First: 2*i + 1, Last: 2*i + 1, State: Acknowledged, DeliveryCount: 1})
		}
		return state
	}
	apply(t, m, Write, separate(fewBatches))
	// Memory is counted by capacity, so the first ranges beyond the limit may still fit.
	fragmented := Request{Operation: Write, Key: Key{Group: "g"}, State: separate(4 * fewBatches)}
	out := m.Handle(time.UnixMilli(1000), 1, fragmented)
	if err := out.Replies[0].Err; !errors.Is(err, protocol.ErrCoordinatorNotAvailable) || len(out.Records) > 0 {
		t.Errorf("a fragmented write near the limit has %d records and the error %v", len(out.Records), err)
	}

	memory.Add(-memory.Limit() / 4)
	apply(t, m, Write, fragmented.State)
	memory.Add(memory.Limit() / 2)
	if got := apply(t, m, Write, State{StartOffset: 4 * fewBatches}); len(got.Batches) != 2*fewBatches {
		t.Errorf("%d ranges are left after half of them were completed at the limit", len(got.Batches))
	}
}

// The log is not compacted, so a monitor that reads an idle share partition would otherwise fill it.
func TestBarriersArePrunedAfterAColdSnapshot(t *testing.T) {
	m := newTestMachine()
	var next, pruned int64
	m.cfg.Prune = func(offset int64) { pruned = offset }
	follow := func(out coordinator.Outcome) {
		for _, r := range out.Records {
			r.Offset, next = next, next+1
			m.Replay(r)
		}
		if out.AfterCommit != nil {
			out.AfterCommit(coordinator.Shard{})
		}
	}
	follow(m.Handle(time.UnixMilli(1000), 1, Request{Operation: Initialize, Key: Key{Group: "g"}}))
	follow(m.Handle(time.UnixMilli(2000), coordinator.NoToken, coldSnapshotDue{}))
	follow(coordinator.Outcome{Records: []coordinator.Record{{Key: barrierKey}, {Key: barrierKey}}})
	for _, nowMs := range []int64{3000, 4000} {
		follow(m.Handle(time.UnixMilli(nowMs), coordinator.NoToken, coldSnapshotDue{}))
	}
	follow(m.Handle(time.UnixMilli(4000), coordinator.NoToken, pruneDue{}))
	if pruned != 4 || next != 5 {
		t.Errorf("the log has the offsets from %d to %d, want only one snapshot at 4", pruned, next-1)
	}
	if kind, key, ok := decodeKey(barrierKey); !ok || kind != snapshotType || key != (Key{}) {
		t.Errorf("the barrier's key is %x, want a snapshot's with empty fields", barrierKey)
	}
}

func TestBusyLogIsPrunedAheadOfTheInterval(t *testing.T) {
	m, now := newTestMachine(), time.UnixMilli(1000)
	var next, pruned int64
	m.cfg.PruneInterval = time.Hour
	m.cfg.Prune = func(offset int64) { pruned = offset }
	var handle func(event any)
	handle = func(event any) {
		out := m.Handle(now, 1, event)
		for _, r := range out.Records {
			r.Offset, next = next, next+1
			m.Replay(r)
		}
		if out.AfterCommit != nil {
			out.AfterCommit(coordinator.Shard{})
		}
		for _, timer := range out.Timers {
			if timer.After < m.cfg.PruneInterval {
				handle(timer.Event)
			}
		}
	}
	idle, busy := Key{Group: "idle"}, Key{Group: "busy"}
	handle(Request{Operation: Initialize, Key: idle})
	handle(Request{Operation: Initialize, Key: busy})
	for offset := range int64(minRecordsPerPrune) {
		handle(Request{Operation: Write, Key: busy, State: State{StartOffset: offset}})
	}
	if next-pruned != 4 || m.entries[idle].snapshotOffset < pruned {
		t.Errorf("the log has the offsets from %d to %d, want two snapshots and two writes", pruned, next-1)
	}
}
