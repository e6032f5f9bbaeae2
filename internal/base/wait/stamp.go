package wait

import "time"

// origin ties stamps to the monotonic clock.
var origin = time.Now()

// Stamp returns a time as a positive number, for an atomic variable. Unlike UnixNano, it follows the
// monotonic clock, so a step of the wall clock changes no difference of stamps.
func Stamp(t time.Time) int64 { return origin.UnixNano() + int64(t.Sub(origin)) }

// FromStamp returns the time of a stamp, for comparisons and deadlines. Do not show or store it,
// because it lacks the steps that the wall clock has made since the process started.
func FromStamp(stamp int64) time.Time { return origin.Add(time.Duration(stamp - origin.UnixNano())) }
