package replica

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// Never is an offset that no log reaches.
const Never int64 = math.MaxInt64

// Condition is what a parked request waits for at one partition. A role change also wakes the
// request, which must then check the partition again.
type Condition struct {
	// HighWatermark and LEO are met when the partition's offset reaches them. Never disables
	// either.
	HighWatermark int64
	LEO           int64
	// LowWatermark is met when the low watermark (see Partition.Deleted) reaches it. 0 disables it.
	LowWatermark int64
	// LeaderEpoch is the epoch that the caller has seen. Any other epoch meets the condition.
	LeaderEpoch protocol.LeaderEpoch
	// FollowerToo allows the wait at a follower.
	FollowerToo bool
	// Download is met when remote records may have arrived.
	Download Download
}

// Waiter is one parked request, such as a Fetch that waits for bytes or a Produce that waits for
// the high watermark. It has an entry in the wait list of each of its partitions. It belongs to the
// waiting goroutine. Partitions only signal it.
type Waiter struct {
	// wake has size 1, because one token is enough to show that something has happened. Senders
	// never block.
	wake    chan struct{}
	entries []waitEntry
	timer   *time.Timer // nil until the first wait
}

// waitEntry is the entry of a Waiter or a Watch in one partition's wait list.
type waitEntry struct {
	waiter    *Waiter
	watch     *Watch
	partition *Partition // the owner of the list

	// Guarded by partition.mu.
	cond       Condition
	prev, next *waitEntry // nil while in no list
}

// NewWaiter returns a waiter that can park at up to n partitions at a time.
func NewWaiter(n int) *Waiter {
	return &Waiter{wake: make(chan struct{}, 1), entries: make([]waitEntry, 0, n)}
}

// Reserve lets a waiter that is not parked park at up to n partitions.
func (w *Waiter) Reserve(n int) { w.entries = slices.Grow(w.entries, n) }

// Park adds the waiter to the partition's wait list until cond is met. If it is met already, Wait
// returns at once. Park panics beyond the number of partitions that was passed to NewWaiter or Reserve.
func (w *Waiter) Park(p *Partition, cond Condition) {
	if len(w.entries) == cap(w.entries) {
		panic("replica: a waiter parks at more partitions than it was made for")
	}
	w.entries = append(w.entries, waitEntry{waiter: w, partition: p, cond: cond})
	p.park(&w.entries[len(w.entries)-1])
}

// Wait returns true if the waiter was woken, and false at the deadline or when ctx ends. Afterwards
// the waiter is in no list and may park again. Park checks its condition under the partition's
// lock, so a change between the caller's read and Park is not missed.
func (w *Waiter) Wait(ctx context.Context, deadline time.Time) bool {
	defer w.leave()
	select {
	case <-w.wake: // avoid the timer if a token is there
		return true
	default:
	}
	if w.timer == nil {
		w.timer = time.NewTimer(time.Until(deadline))
	} else {
		w.timer.Reset(time.Until(deadline))
	}
	defer w.timer.Stop()
	select {
	case <-w.wake:
		return true
	case <-w.timer.C:
		return false
	case <-ctx.Done():
		return false
	}
}

// leave removes the waiter from all wait lists. No partition signals it afterwards.
func (w *Waiter) leave() {
	for i := range w.entries {
		at := &w.entries[i]
		at.partition.unpark(at)
	}
	clear(w.entries)
	w.entries = w.entries[:0]
	select {
	case <-w.wake:
	default:
	}
}

// Wake ends the current or the next Wait. It is for events that do not come from a partition. Any
// goroutine may call it.
func (w *Waiter) Wake() { w.signal() }

// signal puts a token in the wake channel. A Watcher or Manager.arrivals can signal the waiter
// after it has left the wait lists, which makes the next Wait return spuriously.
func (w *Waiter) signal() {
	wait.Signal(w.wake)
}

// signal wakes the entry's watch or waiter. The caller holds partition.mu.
func (at *waitEntry) signal() {
	if at.watch != nil {
		at.watch.wokenLocked()
		return
	}
	at.waiter.signal()
}

// waiterList is a partition's wait list, in order of arrival. Partition.mu guards it. Call init
// before using it.
type waiterList struct {
	root waitEntry // the sentinel of the ring
}

func (l *waiterList) init() { l.root.prev, l.root.next = &l.root, &l.root }

func (l *waiterList) empty() bool { return l.root.next == &l.root }

func (l *waiterList) add(at *waitEntry) {
	at.prev, at.next = l.root.prev, &l.root
	at.prev.next, at.next.prev = at, at
}

func (l *waiterList) remove(at *waitEntry) {
	if at.next == nil {
		return // a wake has removed it
	}
	at.prev.next, at.next.prev = at.next, at.prev
	at.prev, at.next = nil, nil
}

// wakeIf signals and removes the entries that match.
func (l *waiterList) wakeIf(match func(*waitEntry) bool) {
	for at := l.root.next; at != &l.root; {
		next := at.next
		if match(at) {
			l.remove(at)
			at.signal()
		}
		at = next
	}
}

// wake wakes the entries whose condition is met.
func (l *waiterList) wake(highWatermark, leo int64) {
	l.wakeIf(func(at *waitEntry) bool { return highWatermark >= at.cond.HighWatermark || leo >= at.cond.LEO })
}

// wakeAll wakes all entries, after a role change.
func (l *waiterList) wakeAll() { l.wakeIf(func(*waitEntry) bool { return true }) }
