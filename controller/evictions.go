package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// An eviction lasts until its evidence has been absent for a while. Otherwise a broker that is half alive
// would catch up at once, and stall its partitions again. Only the active controller's memory has this
// state. Its successor gathers the evidence again.

// holds are the times for which the evidence must be absent. Each relapse takes the next hold.
var holds = [...]time.Duration{0, 15 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute}

// fault is a kind of evidence. Its value is the index of its first hold.
type fault int

const (
	// silent has no hold at first, because any host may pause once.
	silent fault = iota
	unreachable
	// hangingDisk has a longer hold, because a slow disk hangs only whenever the page cache has filled again.
	hangingDisk
)

const (
	// forgiveAfter is the time without evidence after which an eviction is no relapse.
	forgiveAfter = 10 * time.Minute
	// freshFor is how long evidence counts as simultaneous with the evidence against other brokers.
	freshFor = 10 * time.Second
)

// evictions holds the evidence against brokers. The zero value has none.
type evictions struct {
	of map[protocol.NodeID]*eviction
	// beforeRestart has the time of the last evidence against each unreachable broker that has restarted without an
	// eviction. While that evidence is fresh, it still shows that the evidence against others has a common cause.
	beforeRestart map[protocol.NodeID]time.Time
	// current are the evictions in force. Its slices are sorted, and are replaced but never modified.
	current liveness.Evictions
}

type eviction struct {
	cause        string
	hold         int // an index of holds
	lastEvidence time.Time
	// isAway is set from a broker's silence or restart until it is unfenced. Nobody pings a fenced broker.
	isAway bool
	// isUnreachable is set if any evidence since the last relapse was of that kind.
	isUnreachable bool
	// wasEvictedAsUnreachable is set once the running broker has been evicted because its peers cannot reach it. It
	// stays unset while the evidence has a common cause, which evicts nobody.
	wasEvictedAsUnreachable bool
}

func (e *eviction) lasts(now time.Time) bool { return now.Sub(e.lastEvidence) < holds[e.hold] }

// isCurrent reports whether evidence still arrives.
func (e *eviction) isCurrent(now time.Time) bool { return now.Sub(e.lastEvidence) <= reportLifetime }

// accuse records evidence against a broker.
func (all *evictions) accuse(id protocol.NodeID, f fault, cause string, now time.Time) {
	e, isKnown := all.of[id]
	if !isKnown {
		if all.of == nil {
			all.of = make(map[protocol.NodeID]*eviction)
		}
		e = new(eviction)
		all.of[id] = e
	} else if !e.isAway && !e.lasts(now) {
		e.hold, e.isUnreachable, e.wasEvictedAsUnreachable = min(e.hold+1, len(holds)-1), false, false
	}
	e.cause, e.hold, e.lastEvidence, e.isAway = cause, max(e.hold, int(f)), now, f == silent
	e.isUnreachable = e.isUnreachable || f == unreachable
}

// heardFrom begins the hold of a broker that was away.
func (all *evictions) heardFrom(id protocol.NodeID, isFenced bool, now time.Time) {
	if e := all.of[id]; e != nil && e.isAway {
		e.lastEvidence, e.isAway = now, isFenced
	}
}

// isUnreachable reports whether a broker's eviction for that fault lasted at the given time.
func (all *evictions) isUnreachable(id protocol.NodeID, at time.Time) bool {
	e := all.of[id]
	return e != nil && e.isUnreachable && e.lasts(at)
}

// restarted forgets the evidence against a broker, because the restart may have removed its cause. A broker that
// was evicted as unreachable stays evicted, and its peers get the time to report the new process.
func (all *evictions) restarted(id protocol.NodeID, lastHeard time.Time) {
	e := all.of[id]
	if all.isUnreachable(id, lastHeard) {
		if e.wasEvictedAsUnreachable {
			e.hold, e.isAway = max(e.hold, int(unreachable)+1), true
			return
		}
		if all.beforeRestart == nil {
			all.beforeRestart = make(map[protocol.NodeID]time.Time)
		}
		all.beforeRestart[id] = e.lastEvidence
	}
	delete(all.of, id)
	all.current.Evicted = clusterstate.Without(all.current.Evicted, id)
}

// forgetEvidence ends every eviction at the next update.
func (all *evictions) forgetEvidence() { all.of, all.beforeRestart = nil, nil }

// update decides which evictions are in force. Evidence against more than a third of the brokers, which is more
// than one of three zones, has a common cause, so it evicts none. Older evictions make way for new evidence.
func (all *evictions) update(img *metadata.Image, sessions map[protocol.NodeID]*session, now time.Time) {
	var lasting, fresh []protocol.NodeID
	for id, e := range all.of {
		since := now.Sub(e.lastEvidence)
		if since > forgiveAfter {
			delete(all.of, id)
		}
		if e.lasts(now) {
			lasting = append(lasting, id)
			if since < freshFor {
				fresh = append(fresh, id)
			}
		}
	}
	maps.DeleteFunc(all.beforeRestart, func(id protocol.NodeID, lastEvidence time.Time) bool {
		return now.Sub(lastEvidence) >= freshFor || slices.Contains(lasting, id)
	})
	var evicted []protocol.NodeID
	if most := max(1, len(sessions)/3) - len(all.beforeRestart); len(lasting) <= most {
		evicted = lasting
	} else if len(fresh) <= most {
		evicted = fresh
	}
	// Evidence that has evicted nobody when it arrived must not do so later, when its fault may be over.
	evicted = slices.DeleteFunc(evicted, func(id protocol.NodeID) bool {
		return !all.of[id].isCurrent(now) && !slices.Contains(all.current.Evicted, id)
	})
	for _, id := range evicted {
		if e := all.of[id]; e.isUnreachable && !e.isAway {
			e.wasEvictedAsUnreachable = true
		}
	}
	// A silent broker is evicted even without a hold, and whatever the evidence against the others.
	evicted = append(evicted, all.silentBrokers(img, sessions, now)...)
	slices.Sort(evicted)
	evicted = slices.Compact(evicted)
	all.current = liveness.Evictions{Evicted: evicted}
	for _, id := range evicted {
		if own, e := sessions[id], all.of[id]; own != nil {
			all.classify(id, e, own.report, now)
		}
	}
}

// silentBrokers returns the unfenced brokers that have sent no heartbeat since their silence was proven.
func (all *evictions) silentBrokers(img *metadata.Image, sessions map[protocol.NodeID]*session, now time.Time) (ids []protocol.NodeID) {
	for id, e := range all.of {
		b, isRegistered := img.Broker(id)
		isUnfenced := isRegistered && !b.Fenced && sessions[id] != nil
		if isUnfenced && e.isAway && !sessions[id].hasCurrentReport(now) {
			ids = append(ids, id)
		}
	}
	return ids
}

// classify adds what an evicted broker can still do to the current evictions, given its latest report.
func (all *evictions) classify(id protocol.NodeID, e *eviction, report liveness.Report, now time.Time) {
	if e.isUnreachable && e.isCurrent(now) && report.DiskHang == 0 {
		all.current.Unreachable = append(all.current.Unreachable, id)
	}
	// A dead or hanging replica is no copy. Writes that are only slow cost latency, which matters less than a copy.
	if e.isAway || report.DiskHang >= liveness.DiskHangTimeout {
		return
	}
	all.current.Following = append(all.current.Following, id)
	for _, peer := range report.Accused() {
		if all.current.CutOffFrom == nil {
			all.current.CutOffFrom = make(map[protocol.NodeID][]protocol.NodeID)
		}
		all.current.CutOffFrom[id] = append(all.current.CutOffFrom[id], peer.ID)
	}
}

// cause returns the evidence against a broker whose eviction is in force.
func (all *evictions) cause(id protocol.NodeID) (why string, isEvicted bool) {
	if !slices.Contains(all.current.Evicted, id) {
		return "", false
	}
	return all.of[id].cause, true
}

// verdict returns what a broker is told about the evictions.
func (all *evictions) verdict(id protocol.NodeID, now time.Time) liveness.Verdict {
	v := liveness.Verdict{Evictions: all.current.ForLeader(id)}
	if slices.Contains(all.current.Evicted, id) {
		e := all.of[id]
		v.Cause, v.CauseLasts, v.Hold = e.cause, e.isCurrent(now), holds[e.hold]
		if !v.CauseLasts {
			v.Hold -= now.Sub(e.lastEvidence)
		}
	}
	return v
}
