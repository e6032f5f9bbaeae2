package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/protocol"
)

// arrivals tracks the followers that have not yet fetched a partition that this broker has begun to
// lead. A follower that is parked in a long fetch of other partitions would add the new one only
// afterwards, which would delay a new topic's first acks=all write. So its fetch ends at once. If
// the follower's metadata lags, its next fetch still lacks the partition. Its fetches then wait
// only briefly, longer each time, until it requests all partitions or the wait exceeds lastHold.
type arrivals struct {
	mu sync.Mutex // a leaf: nothing is locked under it
	of map[protocol.NodeID]*arrival
}

// arrival is the state of one follower.
type arrival struct {
	// awaited maps each partition to the leader epoch in which the follower must fetch it.
	awaited map[*Partition]protocol.LeaderEpoch
	since   time.Time // when the last of them was added
	parked  map[*Waiter]struct{}
	wakeups int // how often partitions were added
}

// A follower's metadata is a few milliseconds behind. Its fetch is held for firstHold plus the
// time that it has been awaited, so the holds double up to lastHold. They must not depend on
// the number of parks: an election wakes one fetch many times.
const (
	firstHold = 5 * time.Millisecond
	lastHold  = 320 * time.Millisecond
)

// expect marks the followers of newly led partitions as awaited. Call it before the roles change,
// and wake afterwards.
func (a *arrivals) expect(led []step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range led {
		for _, id := range s.after.Replicas {
			if id != s.partition.local {
				at := a.atLocked(id)
				at.awaited[s.partition], at.since = s.after.LeaderEpoch, time.Now()
			}
		}
	}
}

// wake ends the parked fetches of the followers of newly led partitions.
func (a *arrivals) wake(led []step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ids := make(map[protocol.NodeID]struct{})
	for _, s := range led {
		for _, id := range s.after.Replicas {
			ids[id] = struct{}{}
		}
	}
	for id := range ids {
		if at := a.of[id]; at != nil {
			at.wakeups++
			for w := range at.parked {
				w.signal()
			}
		}
	}
}

func (a *arrivals) atLocked(id protocol.NodeID) *arrival {
	at := a.of[id]
	if at == nil {
		if a.of == nil {
			a.of = make(map[protocol.NodeID]*arrival)
		}
		at = &arrival{awaited: make(map[*Partition]protocol.LeaderEpoch), parked: make(map[*Waiter]struct{})}
		a.of[id] = at
	}
	return at
}

// arrived records that a follower has fetched a partition in a leader epoch.
func (a *arrivals) arrived(id protocol.NodeID, p *Partition, epoch protocol.LeaderEpoch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.of[id]; at != nil && at.awaited[p] <= epoch {
		delete(at.awaited, p)
	}
}

// forget stops awaiting followers for partitions that this broker no longer leads.
func (a *arrivals) forget(left []step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, at := range a.of {
		for _, s := range left {
			delete(at.awaited, s.partition)
		}
	}
}

// ParkForArrival wakes a waiter when this broker begins to lead another partition of the follower.
// It returns the fetch's deadline, which is earlier than the given one while the follower has not
// requested all its partitions. The caller must call leave after the wait. leave reports whether a
// partition was added.
func (m *Manager) ParkForArrival(w *Waiter, follower protocol.NodeID, deadline time.Time) (until time.Time, leave func() bool) {
	a := &m.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.of[follower]
	if at == nil {
		if _, known := m.image.Load().Broker(follower); !known {
			return deadline, func() bool { return false } // keep no state for unknown broker IDs
		}
		at = a.atLocked(follower)
	}
	if len(at.awaited) > 0 {
		now := time.Now()
		if hold := firstHold + now.Sub(at.since); hold <= lastHold && now.Add(hold).Before(deadline) {
			deadline = now.Add(hold)
		}
	}
	at.parked[w] = struct{}{}
	wakeups := at.wakeups
	return deadline, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(at.parked, w)
		return at.wakeups != wakeups
	}
}

// arriving returns the steps in which this broker gains a leadership, and those in which it may
// lose one.
func (p plan) arriving() (led, left []step) {
	for _, s := range p.changed {
		switch s.act {
		case actionLead:
			led = append(led, s)
		case actionFollow:
			left = append(left, s)
		}
	}
	return led, slices.Concat(left, p.deleted)
}
