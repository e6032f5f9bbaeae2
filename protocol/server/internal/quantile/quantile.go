// Package quantile estimates the quantiles of recent durations in fixed memory.
//
// Writers add to a Histogram without a lock. A reader sums histograms into Counts, and a Window
// subtracts an earlier sum. An estimate is within 1/16 of the true value, plus a microsecond.
package quantile

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// Each power of two of microseconds is divided into this many buckets.
	steps    = 1 << stepBits
	stepBits = 3
	// Longer durations than 2^maxBits microseconds, which are 18 minutes, count as that.
	maxBits = 30
	buckets = (maxBits - stepBits + 1) * steps
)

// Histogram counts durations. Its counters may wrap around, because only their increase is used.
type Histogram [buckets]atomic.Uint32

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	micros := uint(min(max(d.Microseconds(), 0), 1<<maxBits-1))
	shift := max(bits.Len(micros)-stepBits-1, 0)
	h[shift*steps+int(micros>>shift)].Add(1)
}

// midpoint returns the duration that represents a bucket.
func midpoint(bucket int) time.Duration {
	shift := max(bucket/steps-1, 0)
	start, width := (bucket-shift*steps)<<shift, 1<<shift
	return time.Duration(start+width/2) * time.Microsecond
}

// Counts is a sum of histograms.
type Counts [buckets]uint32

// Add adds the current counts of a histogram.
func (c *Counts) Add(h *Histogram) {
	for i := range h {
		c[i] += h[i].Load()
	}
}

// Quantile estimates the quantile q, which is above 0 and at most 1. It returns false if c is empty.
func (c *Counts) Quantile(q float64) (time.Duration, bool) {
	var total float64
	for _, n := range c {
		total += float64(n)
	}
	rank := math.Ceil(q * total)
	for i, n := range c {
		if rank -= float64(n); n > 0 && rank <= 0 {
			return midpoint(i), true
		}
	}
	return 0, false
}

// period is the minimum age of the counts that a Window subtracts.
const period = time.Minute

// Window turns growing counts into recent ones. It is not safe for concurrent use.
type Window struct {
	older, newer Counts
	rotated      time.Time // when newer was read
}

// Recent returns the increase of the counts over the last one to two minutes. If calls are
// further apart, it returns the increase since the previous call.
func (w *Window) Recent(now time.Time, counts Counts) Counts {
	if now.Sub(w.rotated) >= period {
		w.older, w.newer, w.rotated = w.newer, counts, now
	}
	for i := range counts {
		counts[i] -= w.older[i]
	}
	return counts
}
