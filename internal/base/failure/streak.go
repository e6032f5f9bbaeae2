// Package failure remembers for how long a repeated task has been failing, so that the task logs an
// outage once and health reports only a lasting one.
package failure

import (
	"time"
)

// Streak is a series of errors without a success. Err is the latest, or nil.
type Streak struct {
	Err   error
	Since time.Time
	Count int // of the errors since then
}

// Set records a result, and reports whether a streak begins.
func (s *Streak) Set(err error) (first bool) {
	first = err != nil && s.Err == nil
	if first {
		s.Since, s.Count = time.Now(), 0
	}
	if err != nil {
		s.Count++
	}
	s.Err = err
	return first
}
