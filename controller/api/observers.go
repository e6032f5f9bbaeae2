package api

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/protocol"
)

const (
	// observerSession is how long an observer stays listed after its last fetch (Kafka's
	// OBSERVER_SESSION_TIMEOUT_MS).
	observerSession = 5 * time.Minute
	// maxObservers bounds the tracked observers, because requests can claim any IDs. Further
	// observers are served but not listed.
	maxObservers = 10_000
)

// replicaKey identifies a follower of the metadata log. A node with a wiped disk is a different
// replica.
type replicaKey struct {
	id        protocol.NodeID
	directory protocol.UUID
}

// observer is one follower's progress, according to its fetches.
type observer struct {
	replicaKey
	leo      int64 // exclusive
	fetched  time.Time
	caughtUp time.Time // when it last had the leader's whole log
	fetchEnd int64     // the leader's log end at its last fetch
}

// observers tracks the nodes that fetch from this leader in one epoch. A new leader starts without
// any.
type observers struct {
	mu    sync.Mutex
	epoch protocol.ControllerEpoch
	known map[replicaKey]*observer
}

// note records a fetch at offset, made when the log ended at end.
func (o *observers) note(key replicaKey, epoch protocol.ControllerEpoch, offset, end int64, now time.Time) {
	if key.id < 0 {
		return // a reader without a log of its own
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if epoch < o.epoch {
		return
	}
	if epoch > o.epoch || o.known == nil {
		o.epoch, o.known = epoch, make(map[replicaKey]*observer)
	}
	r, ok := o.known[key]
	if !ok {
		if len(o.known) >= maxObservers {
			o.expireLocked(now)
			if len(o.known) >= maxObservers {
				return
			}
		}
		r = &observer{replicaKey: key}
		o.known[key] = r
	}
	switch {
	case offset >= end:
		r.caughtUp = now
	case ok && offset >= r.fetchEnd: // it has caught up to the log end at its previous fetch
		r.caughtUp = r.fetched
	}
	r.leo, r.fetched, r.fetchEnd = offset, now, end
}

// follows reports whether a replica fetches from the leader of epoch and has been caught up, as
// Kafka's isReplicaCaughtUp requires.
func (o *observers) follows(key replicaKey, epoch protocol.ControllerEpoch, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	r, ok := o.known[key]
	return ok && epoch == o.epoch && !r.caughtUp.IsZero() && now.Sub(r.fetched) < observerSession
}

// forget drops a node that was unregistered. Health would otherwise take a removed broker for a
// controller without a vote. A node that still runs is listed again after its next fetch.
func (o *observers) forget(id protocol.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.known, func(key replicaKey, _ *observer) bool { return key.id == id })
}

func (o *observers) expireLocked(now time.Time) {
	for key, r := range o.known {
		if now.Sub(r.fetched) >= observerSession {
			delete(o.known, key)
		}
	}
}

// list returns the observers of an epoch, sorted by ID.
func (o *observers) list(epoch protocol.ControllerEpoch, now time.Time) []observer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if epoch != o.epoch {
		return nil
	}
	o.expireLocked(now)
	var all []observer
	for _, r := range o.known {
		all = append(all, *r)
	}
	slices.SortFunc(all, func(a, b observer) int {
		return cmp.Or(cmp.Compare(a.id, b.id), slices.Compare(a.directory[:], b.directory[:]))
	})
	return all
}
