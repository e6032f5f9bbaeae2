package saturate

import (
	"math"
	"math/big"
	"testing"
	"time"
)

var edges = []int64{
	math.MinInt64, math.MinInt64 + 1, -9_223_372_036_855, -9_223_372_036_854, math.MinInt32, -1, 0, 1,
	153_722_867, 153_722_868, math.MaxInt32, 9_223_372_036_854, 9_223_372_036_855, math.MaxInt64 - 1, math.MaxInt64,
}

// clamp returns the number in a range that is nearest to an exact result.
func clamp(exact *big.Int, least, most int64) int64 {
	switch {
	case exact.Cmp(big.NewInt(least)) < 0:
		return least
	case exact.Cmp(big.NewInt(most)) > 0:
		return most
	}
	return exact.Int64()
}

func TestDurationIsNearestToTheExactProduct(t *testing.T) {
	for _, count := range edges {
		for _, unit := range []time.Duration{0, 1, time.Millisecond, time.Minute, Never} {
			want := clamp(new(big.Int).Mul(big.NewInt(count), big.NewInt(int64(unit))), -math.MaxInt64, math.MaxInt64)
			if got := Duration(count, unit); int64(got) != want {
				t.Errorf("%d times %v is %d, want %d", count, unit, got, want)
			}
		}
	}
}

func TestAddIsNearestToTheExactSum(t *testing.T) {
	for _, a := range edges {
		for _, b := range edges {
			want := clamp(new(big.Int).Add(big.NewInt(a), big.NewInt(b)), math.MinInt64, math.MaxInt64)
			if got := Add(a, b); got != want {
				t.Errorf("%d plus %d is %d, want %d", a, b, got, want)
			}
		}
	}
}
