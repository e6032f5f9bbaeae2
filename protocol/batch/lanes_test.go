package batch

import (
	"errors"
	"testing"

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
	for _, busy := range []*lane{&lanes.Load().small, &lanes.Load().large} {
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
