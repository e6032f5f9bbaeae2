package replica

import "sync/atomic"

// writeShards spreads the partitions over counters, so that cores rarely share a cache line.
const writeShards = 16

// pendingWrites finds a write that never returns, without reading a clock or taking a lock.
// Writes count in the current one of two phases. A poll switches the phase only when the
// other one is empty, so a write that hangs keeps its phase from emptying.
type pendingWrites struct {
	phase   atomic.Int32
	pending [2]atomic.Int32
	polls   int // that have found the previous phase not empty
	_       [40]byte
}

// begin counts a write, and returns the counter to decrement after it.
func (w *pendingWrites) begin() *atomic.Int32 {
	count := &w.pending[w.phase.Load()]
	count.Add(1)
	return count
}

func (w *pendingWrites) poll() int {
	if previous := 1 - w.phase.Load(); w.pending[previous].Load() == 0 {
		w.phase.Store(previous)
		w.polls = 0
	} else {
		w.polls++
	}
	return w.polls
}

// PollWrites returns for how many of its calls the oldest write has been pending. It covers
// appends, and the syncs that acknowledgements wait for. Only one goroutine may call it.
func (m *Manager) PollWrites() (polls int) {
	for i := range m.writes {
		polls = max(polls, m.writes[i].poll())
	}
	return polls
}
