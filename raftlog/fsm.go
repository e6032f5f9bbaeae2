package raftlog

import (
	"fmt"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// maxRepeats is how often the same snapshot may be installed, with nothing applied in between,
// before that counts as the snapshot loop of #697.
const maxRepeats = 3

// result is the outcome of an applied entry, for Propose.
type result struct {
	offset int64
	term   uint64
}

// fsm drives the state machine for Raft. It implements raft.BatchingFSM, because only then does the
// library's applied index advance over membership entries. Otherwise a snapshot right after such an
// entry would fail.
//
// All methods run on the library's FSM goroutine, except during startup, when they run on Run's
// goroutine and no other exists.
type fsm struct {
	sm      StateMachine
	fail    *failure
	started atomic.Bool // Raft is running, so errors must not be returned to the library

	committed func(index, term uint64) // called before each batch, with its last entry; may be nil
	applying  func()                   // called after each batch; may be nil

	watch     func() (done func())                         // called around each call of Apply
	installed func(SnapshotMeta) (restart bool, err error) // called before a received snapshot is restored
	offsets   *offsetIndex

	applied atomic.Uint64 // the state machine's last entry
	looping chan struct{} // closed when Raft must restart to get past a snapshot

	// floor is the last entry applied in an earlier session. Without a snapshot, the library
	// restarts from the first entry.
	floor uint64

	restored uint64 // index of the last restored snapshot, if nothing was applied after it
	repeats  int
}

// newFSM returns an fsm for a state machine that has applied the entries up to floor.
func newFSM(sm StateMachine, fail *failure, floor uint64, watch func() (done func())) *fsm {
	f := &fsm{sm: sm, fail: fail, watch: watch, floor: floor, looping: make(chan struct{})}
	f.applied.Store(floor)
	return f
}

// ApplyBatch applies the new commands among logs, and returns one response per entry.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	if n := len(logs); n > 0 && f.committed != nil {
		f.committed(logs[n-1].Index, logs[n-1].Term)
	}
	entries := make([]Entry, 0, len(logs))
	for _, l := range logs {
		if f.isNew(l) {
			entries = append(entries, Entry{Index: l.Index, Term: l.Term, Data: l.Data})
		}
	}
	responses := make([]any, len(logs))
	if len(entries) == 0 {
		return responses
	}
	first, last := entries[0].Index, entries[len(entries)-1].Index
	done := f.watch()
	offsets, err := f.sm.Apply(entries)
	done()
	if err == nil && len(offsets) != len(entries) {
		err = fmt.Errorf("%d results for %d entries", len(offsets), len(entries))
	}
	if err != nil {
		// The library has no way to handle a failed FSM. Its goroutine exits here without
		// responding to the batch, and Run stops the rest.
		f.fail.set(fmt.Errorf("apply entries %d to %d of the metadata log: %w", first, last, err))
		runtime.Goexit()
	}
	i := 0
	for j, l := range logs {
		if f.isNew(l) {
			responses[j] = result{offset: offsets[i], term: l.Term}
			i++
		}
	}
	f.offsets.add(entries, offsets)
	f.applied.Store(last)
	f.restored, f.repeats = 0, 0
	if f.applying != nil {
		f.applying()
	}
	return responses
}

// isNew reports whether l is a command that the state machine has not applied.
func (f *fsm) isNew(l *raft.Log) bool { return l.Type == raft.LogCommand && l.Index > f.floor }

// Apply is never called, because the library prefers ApplyBatch.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot captures the state. Persist runs later, concurrently with ApplyBatch.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.sm.Snapshot()
	if err != nil {
		return nil, err
	}
	return capture{s}, nil
}

type capture struct{ snap Snapshot }

// Persist writes the state. The library closes the sink, or cancels it.
func (c capture) Persist(sink raft.SnapshotSink) error {
	_, err := c.snap.WriteTo(sink)
	return err
}

func (c capture) Release() { c.snap.Release() }

// Restore replaces the state with a snapshot. A failure is fatal, because the library would
// continue with a partly restored state.
func (f *fsm) Restore(source io.ReadCloser) error {
	err := f.restore(source)
	if err != nil {
		f.fail.set(err)
		if f.started.Load() {
			runtime.Goexit()
		}
	}
	return err
}

func (f *fsm) restore(source io.ReadCloser) error {
	for {
		wrapped, ok := source.(raft.ReadCloserWrapper)
		if !ok {
			break
		}
		source = wrapped.WrappedReadCloser()
	}
	s, ok := source.(*snapshotReader)
	if !ok {
		return fmt.Errorf("restore from a %T, which is not a klamm snapshot", source)
	}
	if f.started.Load() {
		restart, err := f.installed(s.meta)
		if err != nil {
			return err
		}
		if restart || f.again(s.meta.Index) {
			close(f.looping)
			runtime.Goexit()
		}
	}
	if err := f.sm.Restore(s.meta, s); err != nil {
		return fmt.Errorf("restore snapshot %s: %w", s.meta.ID, err)
	}
	f.offsets.reset(s.meta.Index)
	f.applied.Store(s.meta.Index)
	f.floor = 0 // the state machine expects the entries after the snapshot again
	return nil
}

// again counts consecutive installs of one snapshot, and reports whether they have reached
// maxRepeats.
func (f *fsm) again(index uint64) bool {
	if index != f.restored {
		f.restored, f.repeats = index, 0
	}
	f.repeats++
	return f.repeats >= maxRepeats
}
