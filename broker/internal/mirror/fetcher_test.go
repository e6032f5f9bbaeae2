package mirror

import "testing"

func TestResponsesFitTheMemoryAndTheRate(t *testing.T) {
	for _, tt := range []struct {
		memory, rate, fetchers int64
		want                   int32
	}{
		{1 << 30, 0, 2, maxResponseBytes},
		{8 << 20, 0, 2, 4 << 20},
		{8 << 20, 0, 100, minResponseBytes},
		{1 << 30, 1000, 2, 500},
		{1 << 30, 1, 2, 1},
	} {
		if got := (Config{MemoryBytes: tt.memory, BytesPerSecond: tt.rate}).responseBytes(tt.fetchers); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
