package fetcher

import (
	"slices"
	"time"
)

// A throttled replica copies its backlog in a fetcher of its own, with its own connection. Its large
// responses, and its sync before it joins the ISR, would otherwise delay the in-sync replicas of the
// same leader, and with them the producers.
//
// That fetcher asks for only one partition's bytes at a time, so that the copy runs evenly instead of in
// bursts. Its session outlasts the throttle's pauses, so the leader serves the partitions in turn.

// handOver gives the replicas that have caught up, or are no longer throttled, to the ordinary fetchers.
// It returns the other targets. It is called after their sync, and before the fetch that can add them to the ISR.
func (f *fetcher) handOver(targets []target) []target {
	var places []placement
	targets = slices.DeleteFunc(targets, func(w target) bool {
		if w.at.Throttled && w.at.Offset < w.catchUpTo {
			return false
		}
		f.session.forget(w.key)
		places = append(places, placement{w.partition, share{source: f.source}})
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
	if next >= 0 {
		held = min(held, next)
	}
	f.pause(held)
	return true
}
