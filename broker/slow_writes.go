package broker

import (
	"sync"
	"time"

	"github.com/klamm/klamm/internal/wire/liveness"
)

// A broker hands over its partitions because of its disks only if a peer could do better. It compares
// its current writes with the recent writes of its peers, which their responses to pings carry.
const (
	// writeMemory bridges the time in which a slow disk's page cache fills again.
	writeMemory = time.Minute
	// longestFactor is how many times longer than a peer's longest write a hang must be.
	longestFactor = 2
	// waitedFactor is the same for the sum of the delays. It is larger, because the kernel throttles the
	// writers of equally slow disks at different times.
	waitedFactor = 4
	// pendingFactor estimates the duration of a write from its age. If shared storage stalls, the
	// brokers' first writes after that begin at different times.
	pendingFactor = 2
)

// writeHistory keeps the delays of a broker's writes for writeMemory. The zero value has none.
type writeHistory struct {
	mu      sync.Mutex // taken before that of pending
	pending delayWindow
	// samples has the result of add for each tick.
	samples [writeMemory / pingInterval]liveness.Writes
	latest  int
}

// add records the age of the oldest pending write at a tick. It returns that age, and for how long
// writes have been pending in the last 20 s.
func (h *writeHistory) add(pending time.Duration) liveness.Writes {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending.add(pending)
	h.latest = (h.latest + 1) % len(h.samples)
	h.samples[h.latest] = liveness.Writes{Longest: pending, Waited: h.pending.delayedFor()}
	return h.samples[h.latest]
}

// recent returns the largest delays in the history, which the broker tells its peers.
func (h *writeHistory) recent() liveness.Writes {
	h.mu.Lock()
	defer h.mu.Unlock()
	worst := liveness.Writes{Longest: pendingFactor * h.samples[h.latest].Longest}
	for _, w := range &h.samples {
		worst.Longest, worst.Waited = max(worst.Longest, w.Longest), max(worst.Waited, w.Waited)
	}
	return worst
}

// isClearlySlower compares a broker's current writes with a peer's recent ones. Those are nil if the
// peer has not responded yet, and then excuse nothing.
func isClearlySlower(own liveness.Writes, peer *liveness.Writes) bool {
	return peer == nil || own.Longest > longestFactor*peer.Longest || own.Waited > waitedFactor*peer.Waited
}
