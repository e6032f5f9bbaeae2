package wait

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for _, c := range []struct {
		name         string
		first, limit time.Duration
		want         []time.Duration
	}{
		{"limit between two steps", 10, 50, []time.Duration{10, 20, 40, 50, 50}},
		{"limit just above a step", 1, 5, []time.Duration{1, 2, 4, 5}},
		{"limit below the first pause", 10, 3, []time.Duration{3, 3}},
		{"largest limit", 1 << 61, math.MaxInt64, []time.Duration{1 << 61, 1 << 62, math.MaxInt64, math.MaxInt64}},
	} {
		b := NewBackoff(c.first, c.limit)
		for round := range 2 {
			if b.Last() != 0 {
				t.Errorf("%s: round %d starts after a pause of %d", c.name, round, b.Last())
			}
			for i, want := range c.want {
				if got := b.Next(); got != want || b.Last() != want {
					t.Errorf("%s: pause %d of round %d is %d and Last is %d, want %d", c.name, i, round, got, b.Last(), want)
				}
			}
			b.Reset()
		}
	}
}

func TestBackoffSleepsUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began, pauses := time.Now(), 0
		for b := NewBackoff(time.Second, 4*time.Second); b.Sleep(ctx); {
			pauses++
		}
		if pauses != 3 || time.Since(began) != 10*time.Second {
			t.Errorf("%d whole pauses in %v, want those of 1s, 2s and 4s in 10s", pauses, time.Since(began))
		}
	})
}
