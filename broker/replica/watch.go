package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/protocol"
)

// Watcher connects a fetch session to its idle partitions. Each has a Watch that lasts
// across fetches, so a fetch visits only the partitions that have changed.
type Watcher struct {
	replica protocol.NodeID

	mu sync.Mutex // a leaf: nothing is locked under it
	// seen is the time of the follower's last fetch, which implicitly covers all watched
	// partitions.
	seen   time.Time
	waiter *Waiter // of the parked fetch, if any
	woken  []*Watch
}

// NewWatcher returns the watcher of a follower, or of a consumer for NoNode.
func NewWatcher(replica protocol.NodeID) *Watcher { return &Watcher{replica: replica} }

// Replica returns the follower's broker ID.
func (w *Watcher) Replica() protocol.NodeID { return w.replica }

// Watch is a Watcher's entry at one partition. The owner must serialize Begin, End and its use of
// the result of Woken. The zero value watches nothing.
type Watch struct {
	// Owner is for the caller's use.
	Owner any

	waitEntry
	watcher *Watcher
}

// Seen notes that the follower has fetched.
func (w *Watcher) Seen(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.After(w.seen) {
		w.seen = now
	}
}

// Wake sets the waiter that the watches wake. It may be nil.
func (w *Watcher) Wake(waiter *Waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiter = waiter
	if waiter != nil && len(w.woken) > 0 {
		waiter.signal()
	}
}

// Woken returns the watches that were woken since the last call.
func (w *Watcher) Woken() []*Watch { return w.AppendWoken(nil) }

// AppendWoken is Woken with the caller's memory.
func (w *Watcher) AppendWoken(woken []*Watch) []*Watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	woken = append(woken, w.woken...)
	clear(w.woken)
	w.woken = w.woken[:0]
	return woken
}

// Begin watches a partition on which the client is caught up. sent is the result that the
// client has just received. Begin returns false if the partition is not idle, and the next fetch
// must then read it again.
func (w *Watch) Begin(watcher *Watcher, p *Partition, req FetchRequest, sent Fetched) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.idleLocked(req, sent) {
		return false
	}
	w.watcher = watcher
	w.waitEntry = waitEntry{watch: w, partition: p, cond: Condition{
		HighWatermark: sent.HighWatermark + 1, LEO: req.Offset + 1, LeaderEpoch: sent.LeaderEpoch,
	}}
	if req.Replica < 0 {
		w.cond.LEO = Never
	}
	p.waiters.add(&w.waitEntry)
	return true
}

// Partition returns the partition of the last successful Begin.
func (w *Watch) Partition() *Partition { return w.partition }

// End stops watching. Woken still returns a watch that was woken earlier.
func (w *Watch) End() {
	p := w.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.next != nil {
		p.waiters.remove(&w.waitEntry)
		w.seenLocked()
	}
}

// idleLocked reports whether repeating a fetch would return nothing and change nothing, until the
// partition wakes its watches.
func (p *Partition) idleLocked(req FetchRequest, sent Fetched) bool {
	if p.role != roleLeader || p.state.LeaderEpoch != sent.LeaderEpoch || sent.Diverges || req.Unproven ||
		sent.HighWatermark != p.highWatermark || sent.LogStartOffset != p.log.LogStartOffset() {
		return false
	}
	if req.Replica < 0 {
		return req.Offset == p.highWatermark
	}
	leo := p.log.LEO()
	if req.Offset != leo || p.isr.proposed != nil || !slices.Contains(p.isr.committed, req.Replica) {
		return false
	}
	i := slices.IndexFunc(p.leading.followers, func(f follower) bool { return f.id == req.Replica })
	if i < 0 {
		return false
	}
	f := &p.leading.followers[i]
	return !f.awaited && f.leo == leo && f.start == req.LogStartOffset && f.epoch == req.ReplicaEpoch
}

// wokenLocked notifies the watcher. The caller holds partition.mu.
func (w *Watch) wokenLocked() {
	w.seenLocked()
	w.watcher.mu.Lock()
	defer w.watcher.mu.Unlock()
	w.watcher.woken = append(w.watcher.woken, w)
	if w.watcher.waiter != nil {
		w.watcher.waiter.signal()
	}
}

// seenLocked accounts for the fetches that skipped this partition: the follower was caught up at
// each of them. The caller holds partition.mu.
func (w *Watch) seenLocked() {
	w.watcher.mu.Lock()
	seen := w.watcher.seen
	w.watcher.mu.Unlock()
	for i := range w.partition.leading.followers {
		if f := &w.partition.leading.followers[i]; f.id == w.watcher.replica && seen.After(f.caughtUp) && f.leo != unknownLEO {
			f.caughtUp = seen
		}
	}
}

// wakeWatches wakes the watches, after a change that no Condition describes.
func (l *waiterList) wakeWatches() { l.wakeIf(func(at *waitEntry) bool { return at.watch != nil }) }

// recordWatchedFetches updates the caught-up times of the watching followers.
func (l *waiterList) recordWatchedFetches() {
	for at := l.root.next; at != &l.root; at = at.next {
		if at.watch != nil {
			at.watch.seenLocked()
		}
	}
}
