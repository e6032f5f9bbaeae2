package inflight

import (
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
)

// Rules are the group's settings. They may differ from call to call.
type Rules struct {
	// LockDuration is share.record.lock.duration.ms.
	LockDuration time.Duration
	// DeliveryLimit is share.delivery.count.limit.
	DeliveryLimit int16
	// MaxInFlight is share.partition.max.record.locks. It limits the length of the window.
	MaxInFlight int64
	// Renew is share.renew.acknowledge.enable.
	Renew bool
	// DeadLetters is set if the group has a dead-letter topic.
	DeadLetters bool
}

// status is what the offsets of a run have in common.
type status struct {
	state sharestate.DeliveryState
	count int16 // of deliveries
	// member holds the acquisition lock until expiry. Both are set only in the state Acquired.
	member string
	expiry time.Time
}

// run is a range of offsets, inclusive.
type run struct {
	first, last int64
	status
}

func (r run) length() int64 { return r.last - r.first + 1 }

// Range is a range of offsets, inclusive, that were delivered equally often.
type Range struct {
	First, Last   int64
	DeliveryCount int16
}

// DeadLetter is a range of records that belong into the dead-letter topic.
type DeadLetter struct {
	Range
	// Rejected is set if a consumer rejected them. Otherwise they reached the delivery limit.
	Rejected bool
}

// Changes are what has changed since the last TakeChanges.
type Changes struct {
	StartOffset int64
	Complete    int32
	Batches     []sharestate.Batch
	// DeadLetters may be sent once the rest is durable. Archive completes them.
	DeadLetters []DeadLetter
}

// Heap bytes of the elements of a window.
const (
	runBytes    = 64
	batchBytes  = 24
	letterBytes = 32
)

// keptRuns is the capacity up to which a window keeps a slice that it does not need.
const keptRuns = 32

// Window is the state of a share partition at its leader.
type Window struct {
	// runs cover the offsets from start up to end (exclusive) without gaps. The first is not
	// terminal. Offsets from end on are available and have never been delivered.
	start, end  int64
	runs, spare []run

	unwritten   []sharestate.Batch
	deadLetters []DeadLetter
	dirty       bool
	// full is set once Plan has met the in-flight limit, and reopened when it may succeed again.
	full, reopened bool
}

// Load returns the window for a stored state, which must have a start offset.
func Load(state sharestate.State, rules Rules) *Window {
	w := &Window{start: state.StartOffset, end: state.StartOffset}
	var runs []run
	next := w.start
	for _, b := range sharestate.Merge(state.Batches, nil, w.start) {
		if b.First > next {
			runs = append(runs, run{first: next, last: b.First - 1})
		}
		switch b.State {
		case sharestate.Acquired:
			b.State = sharestate.Available
		case sharestate.Archiving:
			// The cause is not stored.
			w.deadLetters = append(w.deadLetters, DeadLetter{Range{b.First, b.Last, b.DeliveryCount}, b.DeliveryCount < rules.DeliveryLimit})
			w.dirty = true
		}
		runs, next = append(runs, run{b.First, b.Last, status{state: b.State, count: b.DeliveryCount}}), b.Last+1
	}
	w.overlay(runs)
	return w
}

// InFlight returns the number of offsets in the window.
func (w *Window) InFlight() int64 { return w.end - w.start }

// Bytes returns the size of the window's slices.
func (w *Window) Bytes() int64 {
	return int64(runBytes*(cap(w.runs)+cap(w.spare)) + batchBytes*cap(w.unwritten) + letterBytes*cap(w.deadLetters))
}

// Delivered reports whether an offset is in the window or before it.
func (w *Window) Delivered(offset int64) bool { return offset < w.end }

// Locked reports whether a member holds any record.
func (w *Window) Locked() bool {
	return slices.ContainsFunc(w.runs, func(r run) bool { return r.state == sharestate.Acquired })
}

// Dirty reports whether there are changes that should be written now.
func (w *Window) Dirty() bool { return w.dirty }

// TakeChanges returns the changes and forgets them.
func (w *Window) TakeChanges() Changes {
	var complete int64
	for _, r := range w.runs {
		if r.state.Terminal() {
			complete += r.length()
		}
	}
	c := Changes{w.start, int32(min(complete, math.MaxInt32)), w.unwritten, w.deadLetters}
	w.unwritten, w.deadLetters, w.dirty = nil, nil, false
	return c
}

// TakeReopened reports whether records have become acquirable since the last call, other
// than by being appended to the log.
func (w *Window) TakeReopened() bool {
	reopened := w.reopened
	w.reopened = false
	return reopened
}

// each calls visit for the runs from first to last, cut to those bounds, until it returns
// false. Offsets beyond the window are one available run.
func (w *Window) each(first, last int64, visit func(run) bool) {
	first = max(first, w.start)
	for _, r := range w.runs[w.search(first):] {
		if r.first > last || first > last {
			return
		}
		r.first, r.last = max(r.first, first), min(r.last, last)
		if !visit(r) {
			return
		}
	}
	if first = max(first, w.end); first <= last {
		visit(run{first: first, last: last})
	}
}

// search returns the index of the first run that ends at or above offset.
func (w *Window) search(offset int64) int {
	low, high := 0, len(w.runs)
	for low < high {
		if middle := (low + high) / 2; w.runs[middle].last < offset {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// apply replaces parts of the window with sorted, disjoint runs, and notes them for the next
// write. Acquisitions are not written, as in Kafka.
func (w *Window) apply(changes []run) {
	if len(changes) == 0 {
		return
	}
	w.overlay(changes)
	var durable []sharestate.Batch
	for _, c := range changes {
		if c.state != sharestate.Acquired && c.last >= w.start {
			durable = append(durable, sharestate.Batch{First: c.first, Last: c.last, State: c.state, DeliveryCount: c.count})
			w.reopened = w.reopened || c.state == sharestate.Available
		}
	}
	w.unwritten = sharestate.Merge(w.unwritten, durable, w.start)
}

// overlay replaces and extends the runs, and advances the start offset.
func (w *Window) overlay(changes []run) {
	out, old := w.spare[:0], w.runs
	for _, c := range changes {
		for len(old) > 0 && old[0].first < c.first {
			before := old[0]
			if before.last < c.first {
				old = old[1:]
			} else {
				before.last, old[0].first = c.first-1, c.first
			}
			out = appendRun(out, before)
		}
		for len(old) > 0 && old[0].last <= c.last {
			old = old[1:]
		}
		if len(old) > 0 {
			old[0].first = max(old[0].first, c.last+1)
		}
		out, w.end = appendRun(out, c), max(w.end, c.last+1)
	}
	for _, r := range old {
		out = appendRun(out, r)
	}
	done := 0
	for ; done < len(out) && out[done].state.Terminal(); done++ {
		w.start, w.dirty = out[done].last+1, true
		w.reopened, w.full = w.reopened || w.full, false
	}
	w.runs, w.spare = append(out[:0], out[done:]...), w.runs
	needed := max(keptRuns, 2*len(w.runs))
	if cap(w.runs) > needed {
		w.runs = append([]run(nil), w.runs...)
	}
	if cap(w.spare) > keptRuns {
		w.spare = nil
	}
}

func appendRun(runs []run, r run) []run {
	if n := len(runs) - 1; n >= 0 && runs[n].status == r.status && runs[n].last+1 == r.first {
		runs[n].last = r.last
		return runs
	}
	return append(runs, r)
}
