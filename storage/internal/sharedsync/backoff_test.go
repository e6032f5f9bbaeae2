package sharedsync

import (
	"slices"
	"testing"
	"time"
)

func TestPausesGrowOnlyWhileTimeoutsContinue(t *testing.T) {
	var b backoff
	var got []float64
	now := time.Unix(0, 0)
	for _, healthy := range []time.Duration{0, 0, time.Second, 0, 0, 0, 0, time.Minute, 0} {
		began := now.Add(healthy)
		got = append(got, b.timedOut(began, began.Add(time.Second)).Seconds())
		now = b.until
	}
	if want := []float64{0, 4, 16, 64, 256, 600, 600, 0, 4}; !slices.Equal(got, want) {
		t.Errorf("the pauses are %v s, want %v", got, want)
	}
}
