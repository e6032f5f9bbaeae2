package inflight

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/protocol"
)

// The acknowledgement types, with their values in the protocol.
const (
	Gap int8 = iota
	Accept
	Release
	Reject
	Renew // KIP-1222
)

// Ack acknowledges the offsets from First to Last, inclusive. It has one type for all of
// them, or one for each.
type Ack struct {
	First, Last int64
	Types       []int8
}

// Validate checks the form of a partition's acknowledgements. renew says that the request
// may renew locks.
func Validate(acks []Ack, renew bool) error {
	previous := int64(-1)
	for _, a := range acks {
		switch {
		case a.First > a.Last || a.First < previous:
			return protocol.Errorf(protocol.ErrInvalidRequest, "The acknowledged offsets %d to %d are not in ascending order.", a.First, a.Last)
		case len(a.Types) != 1 && int64(len(a.Types)-1) != a.Last-a.First:
			return protocol.Errorf(protocol.ErrInvalidRequest, "The offsets %d to %d have %d acknowledgement types; send one, or one for each.", a.First, a.Last, len(a.Types))
		case slices.Min(a.Types) < Gap || slices.Max(a.Types) > Renew:
			return protocol.Errorf(protocol.ErrInvalidRequest, "The offsets %d to %d have an unknown acknowledgement type.", a.First, a.Last)
		case !renew && slices.Contains(a.Types, Renew):
			return protocol.Errorf(protocol.ErrInvalidRequest, "A request that renews locks must set IsRenewAck.")
		}
		previous = a.Last
	}
	return nil
}

// Growth estimates the bytes that valid acknowledgements take while they are applied, if they
// split the window into many runs. For a few it returns 0.
func Growth(acks []Ack) int64 {
	runs := len(acks)
	for _, a := range acks {
		for i := 1; i < len(a.Types); i++ {
			if a.Types[i] != a.Types[i-1] {
				runs++
			}
		}
	}
	if runs <= keptRuns {
		return 0
	}
	return int64(runs) * 4 * (runBytes + batchBytes) // they are collected, merged and written
}

// Acknowledge applies a member's valid acknowledgements, all or none. It ignores offsets below
// the start offset.
func (w *Window) Acknowledge(now time.Time, member string, rules Rules, acks []Ack) error {
	var s settlement
	previous := int64(-1)
	for _, a := range acks {
		if err := w.checkHeld(member, rules, a, previous); err != nil {
			return err
		}
		previous = a.Last
		w.each(a.First, a.Last, func(r run) bool {
			for last := r.last; r.first <= last; r.first = r.last + 1 {
				kind, n := a.typeAt(r.first, last)
				r.last = r.first + n - 1
				s.add(now, rules, r, kind)
			}
			return true
		})
	}
	w.settle(s)
	return nil
}

// typeAt returns the type of an offset, and how many offsets up to last have it in a row.
func (a Ack) typeAt(offset, last int64) (kind int8, n int64) {
	if len(a.Types) == 1 {
		return a.Types[0], last - offset + 1
	}
	types := a.Types[offset-a.First : last-a.First+1]
	for n < int64(len(types)) && types[n] == types[0] {
		n++
	}
	return types[0], n
}

// checkHeld returns an error unless the member holds the records. previous is the last offset
// that the request has already acknowledged.
func (w *Window) checkHeld(member string, rules Rules, a Ack, previous int64) (err error) {
	switch {
	case a.Last < w.start:
		return nil
	case a.Last >= w.end && len(w.runs) > 0:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The offset %d has not been delivered.", a.Last)
	case a.First == previous:
		return protocol.Errorf(protocol.ErrInvalidRecordState, "The offset %d is acknowledged twice.", a.First)
	case !rules.Renew && slices.Contains(a.Types, Renew):
		return protocol.Errorf(protocol.ErrInvalidRecordState, "The group does not allow renewing locks; set share.renew.acknowledge.enable.")
	}
	w.each(a.First, a.Last, func(r run) bool {
		if r.state != sharestate.Acquired || r.member != member {
			err = protocol.Errorf(protocol.ErrInvalidRecordState,
				"The member does not hold offset %d: it is acknowledged, or its lock has expired or was lost with a leader.", r.first)
		}
		return err == nil
	})
	return err
}

// settlement collects changes to acquired runs, in the order of their offsets.
type settlement struct {
	changes     []run
	deadLetters []DeadLetter
	durable     bool // there is more than renewals
}

func (s *settlement) add(now time.Time, rules Rules, r run, kind int8) {
	next := status{state: sharestate.Archived, count: r.count}
	switch {
	case kind == Renew:
		next = r.status
		next.expiry = now.Add(rules.LockDuration)
	case kind == Accept:
		next.state = sharestate.Acknowledged
	case kind == Release && r.count < rules.DeliveryLimit:
		next.state = sharestate.Available
	case kind != Gap && rules.DeadLetters:
		next.state = sharestate.Archiving
		s.deadLetters = append(s.deadLetters, DeadLetter{Range{r.first, r.last, r.count}, kind == Reject})
	}
	s.changes, s.durable = appendRun(s.changes, run{r.first, r.last, next}), s.durable || kind != Renew
}

func (w *Window) settle(s settlement) {
	w.apply(s.changes)
	w.deadLetters, w.dirty = append(w.deadLetters, s.deadLetters...), w.dirty || s.durable
}

// release releases the acquired runs that match, and returns their number of records.
func (w *Window) release(rules Rules, match func(run) bool) (records int64) {
	var s settlement
	for _, r := range w.runs {
		if r.state == sharestate.Acquired && match(r) {
			s.add(time.Time{}, rules, r, Release)
			records += r.length()
		}
	}
	w.settle(s)
	return records
}

// ReleaseMember releases all records that a member holds.
func (w *Window) ReleaseMember(member string, rules Rules) {
	w.release(rules, func(r run) bool { return r.member == member })
}

// Expire releases the records whose locks have expired. It returns their number, and when the
// next lock expires, which is the zero time if there is none.
func (w *Window) Expire(now time.Time, rules Rules) (records int64, next time.Time) {
	records = w.release(rules, func(r run) bool {
		if r.expiry.After(now) && (next.IsZero() || r.expiry.Before(next)) {
			next = r.expiry
		}
		return !r.expiry.After(now)
	})
	return records, next
}

// Archive completes dead letters that TakeChanges has returned.
func (w *Window) Archive(letters []DeadLetter) {
	for _, l := range letters {
		w.apply([]run{{l.First, l.Last, status{state: sharestate.Archived, count: l.DeliveryCount}}})
		w.dirty = true
	}
}
