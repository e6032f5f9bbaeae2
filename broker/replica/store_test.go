package replica

import (
	"math"
	"testing"

	"github.com/klamm/klamm/storage"
)

func TestJitterLeavesSegmentsAPositiveAge(t *testing.T) {
	for _, ms := range []int64{1, 1000, math.MaxInt64} {
		got := logConfig(&TopicConfig{Log: storage.LogConfig{SegmentMs: ms, SegmentJitterMs: ms}})
		if age := got.SegmentMs - got.SegmentJitterMs; age <= 0 || age > ms {
			t.Errorf("with segment.ms and segment.jitter.ms of %d, a segment rolls after %d ms", ms, age)
		}
	}
}
