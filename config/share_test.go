package config

import (
	"math"
	"testing"
	"time"
)

func TestOffsetResetAge(t *testing.T) {
	for policy, want := range map[string]time.Duration{
		"latest":                        0,
		"by_duration:P2D":               48 * time.Hour,
		"by_duration:p1dt2h3m4,5s":      26*time.Hour + 3*time.Minute + 4500*time.Millisecond,
		"by_duration:P999999999999999D": math.MaxInt64/2 + 1,
	} {
		if got := (ShareGroup{OffsetReset: policy}).OffsetResetAge(); got != want {
			t.Errorf("%s: got %v, want %v", policy, got, want)
		}
	}
}
