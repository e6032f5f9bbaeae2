package inflight

import (
	"math"
	"time"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
)

// Demand is what a member wants to acquire.
type Demand struct {
	Member string
	// MaxRecords is positive. It is rounded up to the end of a batch unless Strict is set,
	// which is the acquire mode record_limit (KIP-1206).
	MaxRecords int64
	Strict     bool
	// BatchSize is the length at which an acquired range ends with its batch.
	BatchSize int64
}

// LogBatch is the offset range of a batch in the log, inclusive.
type LogBatch struct {
	First, Last int64
	// Hidden is set if the group gets none of its records.
	Hidden bool
}

// Plan returns the offsets, inclusive, that have to be read to satisfy a demand. It returns
// false if the in-flight limit allows none.
func (w *Window) Plan(d Demand, rules Rules) (from, to int64, ok bool) {
	wanted := d.MaxRecords
	w.each(w.start, w.lastAllowed(rules), func(r run) bool {
		if r.state == sharestate.Available {
			if !ok {
				from, ok = r.first, true
			}
			n := min(wanted, r.length())
			to, wanted = r.first+n-1, wanted-n
		}
		return wanted > 0
	})
	w.full = w.full || !ok
	return from, to, ok
}

// lastAllowed returns the highest offset that the in-flight limit lets a member acquire.
func (w *Window) lastAllowed(rules Rules) int64 {
	return max(w.end, w.start+min(rules.MaxInFlight, math.MaxInt64-w.start)) - 1
}

// Acquire locks available records for a member. batches are what the log has from the offset
// from on, which Plan has returned. Other calls may have changed the window since.
func (w *Window) Acquire(now time.Time, d Demand, rules Rules, from int64, batches []LogBatch) []Range {
	w.skipHidden(from, batches)
	a := acquisition{Demand: d, rules: rules, expiry: now.Add(rules.LockDuration), lastAllowed: w.lastAllowed(rules)}
	for _, b := range batches {
		if a.count >= d.MaxRecords || a.stopped || max(b.First, from) > a.lastAllowed {
			break
		}
		w.each(max(b.First, from), b.Last, func(r run) bool { return r.state != sharestate.Available || a.take(r, b) })
	}
	w.apply(a.changes)
	return a.ranges
}

// acquisition collects the records of one Acquire.
type acquisition struct {
	Demand
	rules       Rules
	expiry      time.Time
	lastAllowed int64

	changes []run
	ranges  []Range
	count   int64
	stopped bool
}

// take acquires an available run of batch b, or its beginning. It reports whether to go on.
func (a *acquisition) take(r run, b LogBatch) bool {
	n := r.length()
	if limit, suspect := a.rules.suspectLimit(r); suspect {
		a.stopped = true
		if a.count > 0 {
			return false
		}
		n = limit
	}
	if a.Strict {
		n = min(n, a.MaxRecords-a.count, a.lastAllowed-r.first+1)
	}
	if n <= 0 {
		return false
	}
	r.last, a.count = r.first+n-1, a.count+n
	r.status = status{sharestate.Acquired, r.count + 1, a.Member, a.expiry}
	a.changes = appendRun(a.changes, r)
	if i := len(a.ranges) - 1; i >= 0 && a.extends(a.ranges[i], r, b) {
		a.ranges[i].Last = r.last
	} else {
		a.ranges = append(a.ranges, Range{r.first, r.last, r.count})
	}
	return !a.stopped
}

func (a *acquisition) extends(previous Range, r run, b LogBatch) bool {
	complete := !a.Strict && r.first == b.First && r.first-previous.First >= a.BatchSize
	return previous.Last+1 == r.first && previous.DeliveryCount == r.count && !complete
}

// suspectLimit returns how many records of a run that has failed repeatedly are delivered
// together. The last attempt is made alone, so that one record that crashes consumers does
// not take its neighbours to the delivery limit.
func (rules Rules) suspectLimit(r run) (n int64, suspect bool) {
	threshold := max(2, (rules.DeliveryLimit+1)/2)
	switch {
	case r.count < threshold:
		return 0, false
	case r.count >= rules.DeliveryLimit-1:
		return 1, true
	}
	return max(1, r.length()>>(r.count-threshold+1)), true
}

// skipHidden archives the hidden batches and the gaps between batches.
func (w *Window) skipHidden(from int64, batches []LogBatch) {
	var changes []run
	for _, b := range batches {
		last := b.First - 1
		if b.Hidden {
			last = b.Last
		}
		w.each(from, last, func(r run) bool {
			if r.state == sharestate.Available {
				r.state = sharestate.Archived
				changes = appendRun(changes, r)
			}
			return true
		})
		from = max(from, b.Last+1)
	}
	if n := len(changes); n > 0 && changes[n-1].last >= w.end {
		// The records between the changes join the window as available ones.
		w.overlay([]run{{first: w.end, last: changes[n-1].last}})
	}
	w.apply(changes)
}

// SkipDeleted archives the available records below the log start offset.
func (w *Window) SkipDeleted(logStartOffset int64) {
	w.skipHidden(w.start, []LogBatch{{First: w.start, Last: logStartOffset - 1, Hidden: true}})
}
