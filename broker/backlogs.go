package broker

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// Heartbeats tell the controller which followers lack acknowledged records. While this broker has a fault, all of
// its followers fall behind. Those records must not prevent its replacement, so it judges its followers as of the
// time at which its fault began.

// backlogReporter is a LogReporter that knows which followers lack acknowledged records.
type backlogReporter interface {
	Backlogs(at time.Time) []liveness.Backlog
}

var _ backlogReporter = (*replica.Manager)(nil)

// backlogs returns nil until the logs are loaded.
func (b *Broker) backlogs(at time.Time) []liveness.Backlog {
	h := b.heartbeater.Load()
	if h == nil || h.logs.Load() == nil {
		return nil
	}
	if reporter, ok := (*h.logs.Load()).(backlogReporter); ok {
		return reporter.Backlogs(at)
	}
	return nil
}

// reportBacklogs returns what the next heartbeat says. It also updates what the responses to pings say.
func (b *Broker) reportBacklogs() liveness.Backlogs {
	m := b.monitor
	all := b.backlogs(m.healthyUntil(time.Now()))
	m.pings.behind.Store(new(liveness.BehindInAny(all)))
	report := liveness.NewBacklogs(all)
	report.BehindPeers = m.behindPeers()
	return report
}

// receivedPings is the state of the responder to pings. The zero value has received none.
type receivedPings struct {
	// behind are the brokers that the last heartbeat has named as behind in any partition, or nil.
	behind atomic.Pointer[[]protocol.NodeID]

	mu     sync.Mutex // a leaf
	latest map[protocol.NodeID]time.Time
}

// note records a ping from a registered broker.
func (r *receivedPings) note(from protocol.NodeID, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = make(map[protocol.NodeID]time.Time)
	}
	r.latest[from] = at
}

func (r *receivedPings) behindBrokers() []protocol.NodeID {
	if behind := r.behind.Load(); behind != nil {
		return *behind
	}
	return nil
}

// reachedUntil returns the time since which most of the pingers have not reached this broker. It returns now if fewer
// than two have ever reached it, because one link cannot show which end has the fault.
func (r *receivedPings) reachedUntil(pingers []protocol.NodeID, now time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	var times []time.Time
	for _, id := range pingers {
		if at, hasPinged := r.latest[id]; hasPinged {
			times = append(times, at)
		}
	}
	if len(times) < 2 {
		return now
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)/2]
}

// healthyUntil returns when this broker's current fault began, or now. Its peers may have stopped reaching it, or its
// writes may be slow or pending.
func (m *monitor) healthyUntil(now time.Time) time.Time {
	diskDelay := m.disk.Load().pendingWrite
	if waited := m.diskDelay.delayedFor(); waited >= diskHangTimeout {
		diskDelay = max(diskDelay, waited)
	}
	began, img := now.Add(-diskDelay), m.image()
	// While evictions are suspended, no replacement follows a cut, and the records since then can age without limit.
	if clusterstate.AreEvictionsSuspended(img) {
		return began
	}
	pingers := liveness.Pingers(m.cfg.NodeID, clusterstate.UnfencedPeers(img, m.cfg.NodeID))
	if reached := m.pings.reachedUntil(pingers, now); reached.Before(began) {
		return reached
	}
	return began
}

// behindPeers returns liveness.Backlogs.BehindPeers.
func (m *monitor) behindPeers() map[protocol.NodeID][]protocol.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[protocol.NodeID][]protocol.NodeID)
	for _, p := range m.peers {
		if behind := p.behind.Load(); behind != nil && len(*behind) > 0 {
			all[p.peer.ID] = *behind
		}
	}
	return all
}
