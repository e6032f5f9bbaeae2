// Package saturate calculates with numbers that a configuration or a request has chosen. A result
// that does not fit becomes the largest or the smallest value of its type, instead of wrapping around.
//
// The longest duration, about 292 years, thus stands for "never". Timers, contexts, socket deadlines
// and time.Time.Add all accept it.
package saturate

import (
	"math"
	"time"
)

// Never is the longest duration.
const Never time.Duration = math.MaxInt64

// integer lists the types whose values all fit into an int64.
type integer interface {
	~int | ~int32 | ~int64 | ~uint16 | ~uint32
}

// Duration returns count times unit, which must not be negative. The result can always be negated.
func Duration[N integer](count N, unit time.Duration) time.Duration {
	if unit == 0 {
		return 0
	}
	switch n, most := time.Duration(count), Never/unit; {
	case n > most:
		return Never
	case n < -most:
		return -Never
	default:
		return n * unit
	}
}

// Millis returns the duration of a number of milliseconds.
func Millis[N integer](count N) time.Duration {
	return Duration(count, time.Millisecond)
}

// Add returns the sum of two durations, times or sizes.
func Add[N ~int64](a, b N) N {
	switch sum := a + b; {
	case b > 0 && sum < a:
		return math.MaxInt64
	case b < 0 && sum > a:
		return math.MinInt64
	default:
		return sum
	}
}
