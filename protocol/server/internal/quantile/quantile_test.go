package quantile

import (
	"math"
	"testing"
	"time"
)

func countsOf(h *Histogram) (c Counts) {
	c.Add(h)
	return c
}

func TestEstimatesAreWithinASixteenth(t *testing.T) {
	for d := time.Duration(0); d < 17*time.Minute; d += d/20 + 100 {
		var h Histogram
		h.Observe(-time.Second)
		h.Observe(d)
		h.Observe(math.MaxInt64)
		c := countsOf(&h)
		if got, ok := c.Quantile(0.5); !ok || (got-d).Abs() > d/16+time.Microsecond {
			t.Fatalf("the median is %v, want %v", got, d)
		}
	}
}

func TestWindowForgetsOldDurationsAndSurvivesOverflow(t *testing.T) {
	var h Histogram
	var w Window
	expect := func(second int64, want time.Duration) {
		t.Helper()
		c := w.Recent(time.Unix(second, 0), countsOf(&h))
		if got, ok := c.Quantile(1); got != want || ok != (want > 0) {
			t.Errorf("second %d: the maximum is %v (%t), want %v", second, got, ok, want)
		}
	}
	h[2].Store(math.MaxUint32)
	h.Observe(9 * time.Microsecond)
	expect(0, 9*time.Microsecond)
	h.Observe(2 * time.Microsecond)
	expect(59, 9*time.Microsecond)
	expect(60, 2*time.Microsecond)
	expect(120, 0)
}
