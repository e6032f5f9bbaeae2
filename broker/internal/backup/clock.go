package backup

import (
	"errors"
	"slices"
	"time"
)

// The time of a point is also its place in the order of points, so one from the future would pass its
// time on to all later ones. The coordinator therefore follows the clocks of most brokers.

// clockTolerance is how far the coordinator's clock may be from theirs without a correction.
const clockTolerance = 5 * time.Second

var errClockCorrected = errors.New("the brokers' clocks keep changing against each other")

// now returns the time for a new point.
func (s *Service) now() time.Time { return s.cfg.Now().Add(-s.clockError) }

// lead returns by how much a clock is ahead at least of one that was read between two of its own readings.
func lead(sent, received, other time.Time) time.Duration {
	return max(sent.Sub(other), 0) + min(received.Sub(other), 0)
}

// correctClock takes the median of the clocks that the members have reported, and the earlier one of
// two medians. It reports whether that makes the round's time wrong.
func (a *attempt) correctClock() bool {
	var leads []time.Duration
	for _, m := range a.members {
		if m.behind != nil {
			leads = append(leads, *m.behind)
		}
	}
	if len(leads) == 0 {
		return false
	}
	slices.Sort(leads)
	s, median := a.s, leads[len(leads)/2]
	if median.Abs() <= clockTolerance {
		median = 0
	}
	if (median - s.clockError).Abs() <= clockTolerance {
		return false
	}
	s.clockError = median
	s.log.Warn().Dur("clock_lead", median).Msg("this broker's clock has changed against the others'; recovery points get the time of most brokers")
	return true
}
