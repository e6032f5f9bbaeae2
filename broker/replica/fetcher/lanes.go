package fetcher

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
)

// A fetcher sends its next fetch when it has applied the whole response. So replicas with large responses
// or with syncs get fetchers and connections of their own, and do not delay the producers of other topics.

// lane is the kind of replicas that a fetcher has.
type lane int8

const (
	laneOrdinary lane = iota
	// laneFlushed has the replicas in flush mode.
	laneFlushed
	// laneBacklog has the replicas outside of the ISR that copy a backlog.
	laneBacklog
	// laneThrottled has those that do so at a limited rate. Its session outlasts the throttle's pauses,
	// so the leader serves the partitions in turn.
	laneThrottled
)

func (l lane) copiesBacklog() bool { return l == laneBacklog || l == laneThrottled }

// firstLane returns the lane of a replica before a response has shown how far behind it is.
func firstLane(at replica.Position) lane { return laneOf(at, at.Throttled) }

func laneOf(at replica.Position, copiesBacklog bool) lane {
	switch {
	case copiesBacklog && at.Throttled:
		return laneThrottled
	case copiesBacklog:
		return laneBacklog
	case at.Flushed:
		return laneFlushed
	}
	return laneOrdinary
}

// changeLanes gives the replicas that belong in other lanes to those fetchers, and returns the other
// targets. One that has caught up leaves after its sync, and before the fetch that can make it a candidate
// for the ISR. It does not return, or each change of lanes could cause the backlog for the next.
func (f *fetcher) changeLanes(targets []target) []target {
	var places []placement
	targets = slices.DeleteFunc(targets, func(w target) bool {
		findsBacklog := w.wantsMore && !w.hasCaughtUp
		next := laneOf(w.at, w.at.Behind && (f.lane.copiesBacklog() || findsBacklog))
		if next == f.lane {
			return false
		}
		f.session.forget(w.key)
		places = append(places, placement{w.partition, share{source: f.source, lane: next}, f.lane.copiesBacklog()})
		return true
	})
	if len(places) == 0 {
		return targets
	}
	p := f.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		// An update may have moved a partition meanwhile.
		p.placeLocked(slices.DeleteFunc(places, func(place placement) bool { return p.at[place.partition] != f }))
	}
	return targets
}

// awaitRate pauses if the rate is used up, and reports whether it did. The next round then has the
// targets again. Unless next is negative, the pause ends by then.
func (f *fetcher) awaitRate(targets []target, next time.Duration) bool {
	held := f.pool.cfg.Throttle.Wait()
	if held == 0 {
		return false
	}
	for _, w := range targets {
		f.enqueue(w.entry)
	}
	f.pause(sooner(next, held))
	return true
}
