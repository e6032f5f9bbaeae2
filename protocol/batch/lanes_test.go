package batch

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/protocol"
)

type waiterFunc func() func() bool

func (f waiterFunc) BeginWait() func() bool { return f() }

func TestBatchOfAProducerThatHasLeftDuringItsWaitIsNotDecompressed(t *testing.T) {
	builder := NewBuilder(Options{Codec: CodecGzip})
	builder.Append(Record{Timestamp: 1, Value: make([]byte, 2*smallBatch)})
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	for _, busy := range []*lane{&lanes.Load().small, &lanes.Load().long} {
		for hasLeft, want := range map[bool]error{true: protocol.ErrRequestTimedOut, false: nil} {
			for range cap(busy.slots) {
				busy.slots <- struct{}{}
			}
			_, err := Validate(b, &ValidateOptions{MaxMessageBytes: len(b), NowMs: 1, Waiter: waiterFunc(func() func() bool {
				for range cap(busy.slots) {
					<-busy.slots
				}
				return func() bool { return hasLeft }
			})})
			if !errors.Is(err, want) || errors.Is(err, ErrCodec) || len(busy.slots) != 0 {
				t.Errorf("hasLeft is %v: got %v with %d slots in use, want %v", hasLeft, err, len(busy.slots), want)
			}
		}
	}
}

func TestTinyBatchDoesNotWaitBehindLargerBatches(t *testing.T) {
	small := lanes.Load().small.slots
	for _, codec := range []Codec{CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		for size, wantWaits := range map[int]int{1: 0, 2 * tinyBatch: 1} {
			builder := NewBuilder(Options{Codec: codec})
			builder.Append(Record{Timestamp: 1, Value: make([]byte, size)})
			b, err := builder.Build()
			if err != nil {
				t.Fatal(err)
			}
			for range cap(small) {
				small <- struct{}{}
			}
			waits := 0
			_, err = Validate(b, &ValidateOptions{MaxMessageBytes: len(b), NowMs: 1, Waiter: waiterFunc(func() func() bool {
				waits++
				<-small
				return func() bool { return false }
			})})
			for len(small) > 0 {
				<-small
			}
			if err != nil || waits != wantWaits {
				t.Errorf("%d bytes with %s: %d waits, want %d; error %v", size, codec, waits, wantWaits, err)
			}
		}
	}
}

// useLanes gives a test the lanes of another machine.
func useLanes(t *testing.T, bytes int64, procs int) *laneSet {
	set := newLanes(bytes, procs)
	previous := lanes.Swap(set)
	t.Cleanup(func() { lanes.Store(previous) })
	return set
}

// holdDecoders walks copies of a batch concurrently. It returns how many have decompressed the first record once
// all others wait. They keep their decoders until the test ends.
func holdDecoders(t *testing.T, b Batch, copies int) int {
	var running atomic.Int64
	for range copies {
		go func() {
			err := b.EachTime(func(int32, int64) error {
				running.Add(1)
				<-t.Context().Done()
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}()
	}
	synctest.Wait()
	t.Cleanup(synctest.Wait)
	return int(running.Load())
}

func TestLongBatchesUseMostProcessorsAndDelayNoSmallBatch(t *testing.T) {
	long, small := raw(t, CodecLZ4, 1, encoded(make([]byte, 5<<20))), raw(t, CodecLZ4, 1, encoded(make([]byte, 2<<20)))
	for _, tt := range []struct {
		bytes       int64
		procs, want int
	}{{1 << 30, 32, 24}, {1 << 30, 2, 1}, {64 << 20, 32, 8}} {
		synctest.Test(t, func(t *testing.T) {
			useLanes(t, tt.bytes, tt.procs)
			if got := holdDecoders(t, long, 30); got != tt.want {
				t.Errorf("%+v: %d long batches are decompressed at a time", tt, got)
			}
			if holdDecoders(t, small, 1) != 1 {
				t.Errorf("%+v: a small batch waits for the long ones", tt)
			}
		})
	}
}

// countingDecoder counts the output of a decoder.
type countingDecoder struct {
	decoder
	bytes int
}

func (d *countingDecoder) Read(p []byte) (int, error) {
	n, err := d.decoder.Read(p)
	d.bytes += n
	return n, err
}

func TestLongBatchKeepsItsDecoderWhileItWaitsForAToken(t *testing.T) {
	plain := make([]byte, 8000<<10)
	for _, codec := range []Codec{CodecGzip, CodecLZ4, CodecZstd} {
		compressed, err := Compress(codec, codec.DefaultLevel(), nil, plain)
		if err != nil {
			t.Fatal(err)
		}
		set := useLanes(t, 64<<20, 2)
		set.long.slots <- struct{}{}
		counter, waits := new(countingDecoder), 0
		s, err := openStream(codec, compressed, maxDecompressed, &ValidateOptions{Waiter: waiterFunc(func() func() bool {
			if waits++; len(set.small.slots) != 0 {
				t.Errorf("%s: the waiting batch has kept its token of the small lane", codec)
			}
			<-set.long.slots
			return func() bool { return false }
		})})
		if err != nil {
			t.Fatal(err)
		}
		counter.decoder, s.dec = s.dec, counter
		for s.more() {
			s.buf = nil
		}
		if s.err != nil || waits != 1 || s.dec != counter || counter.bytes != len(plain) {
			t.Fatalf("%s: the first decoder has produced %d of %d bytes, with %d waits; error %v", codec, counter.bytes, len(plain), waits, s.err)
		}
		s.dec = counter.decoder
		s.close()
	}
}

func TestLargeBlockTakesTheMemoryOfLongBatches(t *testing.T) {
	plain := encoded(make([]byte, 6<<20))
	wide, long := raw(t, CodecSnappy, 1, plain), raw(t, CodecLZ4, 1, plain) // snappy has one block
	synctest.Test(t, func(t *testing.T) {
		useLanes(t, 64<<20, 32)
		if wides, longs := holdDecoders(t, wide, 2), holdDecoders(t, long, 2); wides != 1 || longs != 0 {
			t.Errorf("%d large blocks and %d long batches have memory, want one large block", wides, longs)
		}
	})
}

func TestRecompressionOfLargeBatchesFollowsTheMachine(t *testing.T) {
	for _, tt := range []struct {
		bytes       int64
		procs, want int
	}{{4 << 30, 32, 24}, {4 << 30, 2, 1}, {64 << 20, 32, 1}} {
		if got := cap(newLanes(tt.bytes, tt.procs).recompressingLarge); got != tt.want {
			t.Errorf("%+v: %d batches are recompressed at a time", tt, got)
		}
	}
}
