package share

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// errUnloaded closes a share partition that a fetch may load again.
var errUnloaded = fmt.Errorf("the share partition was unloaded: %w", protocol.ErrNotLeaderForPartition)

// partition is a share partition in one leader epoch and one state epoch.
type partition struct {
	s           *Service
	group       *group
	key         sharestate.Key
	log         *replica.Partition
	leaderEpoch protocol.LeaderEpoch
	wake        chan struct{} // size 1: run has work
	lettersDue  chan struct{} // size 1: there are dead letters to send
	stateEpoch  int32         // belongs to run

	// mu guards the rest. It is taken after Service.mu.
	mu     sync.Mutex
	window *inflight.Window // nil until loaded
	// running is set while run has a goroutine. A share partition without locks or changes has none.
	running bool
	charged int64     // bytes
	fetched time.Time // of the last plan
	// loading is set while the stored state has to be read. Nothing is acquired meanwhile.
	loading bool
	closed  error
	// failed is set if the changes that are left can no longer be written.
	failed bool
	// writing is the write in flight, and next the one that will carry the window's changes.
	// Each is nil if there is none, or nobody waits for it yet.
	writing, next *write
	// expiry is not after the next expiry of a lock. It is zero if there is no lock.
	expiry time.Time
	// letters are durably in the state Archiving.
	letters []inflight.DeadLetter
	// version counts the events after which a fetch may find more. waiters wait for the next.
	version uint64
	waiters []*replica.Waiter
}

// write is one write to the share coordinator.
type write struct {
	done chan struct{}
	err  error // set before done is closed
}

// Confirmation is the pending result of acknowledgements.
type Confirmation struct {
	err   error
	write *write
}

// Wait returns nil once the acknowledgements are durable.
func (c Confirmation) Wait(ctx context.Context) error {
	if c.write == nil {
		return c.err
	}
	select {
	case <-c.write.done:
		return c.write.err
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

func newPartition(s *Service, g *group, id sharestate.Partition, log *replica.Partition, epoch protocol.LeaderEpoch) *partition {
	p := &partition{
		s: s, group: g, key: sharestate.Key{Group: g.name, Partition: id}, log: log, leaderEpoch: epoch,
		wake: make(chan struct{}, 1), lettersDue: make(chan struct{}, 1), loading: true,
		fetched: time.Now(),
	}
	p.chargeLocked()
	return p
}

// wakeLocked tells run that it has work, and starts it if necessary.
func (p *partition) wakeLocked() {
	switch {
	case p.running:
		wait.Signal(p.wake)
	case p.closed == nil:
		if p.running = p.s.start(p.run); !p.running {
			p.closeLocked(protocol.ErrNotLeaderForPartition)
		}
	}
	p.chargeLocked()
}

// recheck has the next fetch read the stored state, because a session is new to the partition. The
// group may have been empty and its offsets reset, while an idle session kept it loaded.
func (p *partition) recheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loading = true
}

func (p *partition) close(reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeLocked(reason)
}

func (p *partition) closeLocked(reason error) {
	if p.closed == nil {
		p.closed = reason
		p.wakeWaitersLocked()
		p.wakeLocked()
	}
}

// plan is what a fetch should read next.
type plan struct {
	from, to int64
	// ok is false if nothing can be acquired before the version changes.
	ok      bool
	version uint64
}

func (p *partition) plan(now time.Time, d inflight.Demand, rules inflight.Rules) (plan, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := plan{version: p.version}
	p.fetched = now
	switch {
	case p.closed != nil:
	case p.loading:
		if p.running || p.admitsWorkLocked(p.window != nil) {
			p.wakeLocked()
		}
	default:
		next.from, next.to, next.ok = p.window.Plan(d, rules)
		next.ok = next.ok && p.admitsWorkLocked(p.window.Delivered(next.from))
	}
	return next, p.closed
}

// acquire acquires records among those that were read from an offset on.
func (p *partition) acquire(x *Session, d inflight.Demand, rules inflight.Rules, from int64, read replica.Outline) []inflight.Range {
	batches := make([]inflight.LogBatch, len(read.Batches))
	for i, b := range read.Batches {
		batches[i] = inflight.LogBatch{First: b.First, Last: b.Last, Hidden: b.Hidden}
	}
	now := p.s.clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil || x.ended.Load() {
		return nil
	}
	if from < read.LogStartOffset {
		p.window.SkipDeleted(read.LogStartOffset)
	}
	acquired := p.window.Acquire(now, d, rules, from, batches)
	if len(acquired) > 0 {
		p.lockedUntilLocked(now.Add(rules.LockDuration))
	}
	p.changedLocked()
	return acquired
}

func (p *partition) lockedUntilLocked(expiry time.Time) {
	if p.expiry.IsZero() || expiry.Before(p.expiry) {
		p.expiry = expiry
		p.wakeLocked()
	}
}

func (p *partition) acknowledge(member string, rules inflight.Rules, acks []inflight.Ack) Confirmation {
	now, growth := p.s.clock.Now(), inflight.Growth(acks)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed != nil:
		return Confirmation{err: p.closed}
	case p.window == nil:
		return Confirmation{err: protocol.Errorf(protocol.ErrInvalidRecordState, "The share partition is being loaded, so the member holds none of its records.")}
	case !p.group.admits(p.s, toDeliver, growth):
		return Confirmation{err: errNoRoomToAcknowledge}
	}
	// Concurrent acknowledgements must see that the room is taken.
	p.s.memory.Add(growth)
	defer p.s.memory.Add(-growth)
	if err := p.window.Acknowledge(now, member, rules, acks); err != nil {
		return Confirmation{err: err}
	}
	p.s.counters.acknowledged(acks)
	if !p.expiry.IsZero() {
		p.lockedUntilLocked(now.Add(rules.LockDuration)) // a renewal under a shorter duration
	}
	p.changedLocked()
	if !p.window.Dirty() {
		// The offsets may be below a start offset that is not durable yet.
		return Confirmation{write: p.writing}
	}
	return Confirmation{write: p.nextWriteLocked()}
}

func (p *partition) nextWriteLocked() *write {
	if p.next == nil {
		p.next = &write{done: make(chan struct{})}
	}
	return p.next
}

// releaseMember releases a member's records, and reports whether run has no work left.
func (p *partition) releaseMember(member string, rules inflight.Rules) (idle bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.window != nil {
		p.window.ReleaseMember(member, rules)
		p.changedLocked()
	}
	p.wakeWaitersLocked() // the member's own fetch may be among them
	if p.running {
		p.wakeLocked() // the group may be unused now
	}
	return !p.running
}

// changedLocked follows a change of the window.
func (p *partition) changedLocked() {
	if p.window.TakeReopened() {
		p.wakeWaitersLocked()
	}
	if p.window.Dirty() {
		p.wakeLocked()
	}
	p.chargeLocked()
}

func (p *partition) wakeWaitersLocked() {
	p.version++
	for _, w := range p.waiters {
		w.Wake()
	}
	p.waiters = slices.Delete(p.waiters, 0, len(p.waiters))
}

// park wakes w once the version is no longer the one that a plan has seen.
func (p *partition) park(w *replica.Waiter, seen uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.version == seen {
		p.waiters = append(p.waiters, w)
	} else {
		w.Wake()
	}
}

func (p *partition) unpark(w *replica.Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters = slices.DeleteFunc(p.waiters, func(other *replica.Waiter) bool { return other == w })
}
