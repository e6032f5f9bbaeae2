package console

import (
	"testing"
	"time"
)

func TestLargeClustersAreSampledLessOften(t *testing.T) {
	for partitions, want := range map[int]time.Duration{0: time.Second, 199_999: time.Second, 2_000_000: 20 * time.Second} {
		if got := samplePause(time.Second, partitions); got != want {
			t.Errorf("%d partitions: a pause of %v, want %v", partitions, got, want)
		}
	}
}
