package batch

import (
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/protocol"
)

// Decoders run in lanes, so that large batches and decompression bombs delay only each other.
// Every batch starts in the small lane. While that is full, a batch that may be tiny starts in an
// express lane instead.
//
// A batch with more output than the small lane allows continues in the long lane, with the same
// decoder. A batch that needs a larger window or block is decompressed again in the large lane.
// Those two lanes share their tokens and their memory.
//
// A batch never waits for memory while it has a decoder, because it would have to keep its token, and
// bombs could then fill the small lane. If the next lane has no memory for the decoder, the batch
// gives the decoder up, waits, and starts again.
const (
	// tinyBatch limits the output in the express lane. Its input is limited too, because batches that only
	// pass through on their way to the small lane would make its queue as long.
	tinyBatch = 64 << 10
	tinyInput = tinyBatch / 16
	// smallBatch limits the output, and the window or block, in the small lane.
	smallBatch = 4 << 20
	// decoderOverhead is what a decoder needs besides its window or block.
	decoderOverhead = 1 << 20

	defaultMemoryLimit = 1 << 30
)

// errMemory is a decoder's error for a window or block that exceeds its lane's memory.
var errMemory = fmt.Errorf("decompression needs more memory than the broker allows for one batch: %w", ErrDecompressedSize)

var errProducerLeft = fmt.Errorf("the producer has left while its batch waited for a decoder: %w", protocol.ErrRequestTimedOut)

type lane struct {
	slots  chan struct{} // a token per running decoder; others wait
	memory int           // for each decoder's window or block
	// pool limits the memory of the decoders, including those that wait for a token. It is taken before
	// the token. It is nil if the tokens limit the memory.
	pool *semaphore.Weighted
	// A batch moves to the next lane if its output exceeds this.
	output int64
	next   *lane
	// A batch moves to the wider lane if its window or block exceeds memory. The large lane has none.
	wider *lane
}

func (l *lane) decoderBytes() int64 { return int64(l.memory) + decoderOverhead }

type laneSet struct {
	express, small, long, large lane
	// recompressing has a token per small batch that is held uncompressed.
	recompressing chan struct{}
	// recompressingLarge has a token per batch that is recompressed as a stream.
	recompressingLarge chan struct{}
}

var lanes atomic.Pointer[laneSet]

func init() { SetMemoryLimit(defaultMemoryLimit) }

// SetMemoryLimit limits the memory of all decoders of the process. The default is 1 GiB,
// and about 25 MiB are used even with a lower limit. The encoders that recompress large batches may
// take half as much again, and one of them can always run.
func SetMemoryLimit(bytes int64) { lanes.Store(newLanes(bytes, runtime.GOMAXPROCS(0))) }

func newLanes(bytes int64, procs int) *laneSet {
	count := func(memory int64, each, most int) int {
		return max(1, int(min(memory/int64(each+decoderOverhead), int64(most))))
	}
	slots := func(memory int64, each, most int) chan struct{} {
		return make(chan struct{}, count(memory, each, most))
	}
	// Bombs leave a quarter of the processors to the other work.
	longProcs := procs * 3 / 4
	poolBytes := max(bytes/8*5, 2*smallBatch+decoderOverhead)
	largeBytes := min(poolBytes/int64(count(poolBytes, maxWindow, procs/2)), maxDecompressed)
	pool, longSlots := semaphore.NewWeighted(poolBytes), slots(poolBytes, smallBatch, longProcs)
	set := &laneSet{
		express:            lane{slots: make(chan struct{}, 1), memory: smallBatch, output: tinyBatch},
		small:              lane{slots: slots(bytes/4, smallBatch, 2*procs), memory: smallBatch, output: smallBatch},
		long:               lane{slots: longSlots, pool: pool, memory: smallBatch, output: math.MaxInt64},
		large:              lane{slots: longSlots, pool: pool, memory: int(largeBytes - decoderOverhead), output: math.MaxInt64},
		recompressing:      slots(bytes/8, smallRecompress, 2*procs),
		recompressingLarge: slots(bytes/2, streamEncoderBytes, longProcs),
	}
	set.express.next, set.small.next = &set.small, &set.long
	set.express.wider, set.small.wider, set.long.wider = &set.large, &set.large, &set.large
	return set
}

// first returns the lane in which a batch with this many compressed bytes starts.
func (set *laneSet) first(compressed int) *lane {
	if compressed <= tinyInput && len(set.small.slots) == cap(set.small.slots) {
		return &set.express
	}
	return &set.small
}

// enter waits for room in a lane and opens the stream's decoder. leave must follow,
// also after an error.
func (s *stream) enter(l *lane) error {
	hasLeft := false
	if l.pool != nil && !l.pool.TryAcquire(l.decoderBytes()) {
		hasLeft = s.await(func() { _ = l.pool.Acquire(context.Background(), l.decoderBytes()) }) // only a context can fail it
	}
	hasLeft = s.awaitSlot(l) || hasLeft
	s.lane, s.dec = l, newDecoder(s.codec)
	if err := s.dec.reset(s.src, decodeOptions{memory: l.memory, strict: s.strict}); err != nil || !hasLeft {
		return err
	}
	return errProducerLeft
}

// awaitSlot reports whether the batch's producer has left during the wait.
func (s *stream) awaitSlot(l *lane) (hasLeft bool) {
	select {
	case l.slots <- struct{}{}:
		return false
	default:
		return s.await(func() { l.slots <- struct{}{} })
	}
}

// await calls a function that blocks, and reports whether the batch's producer has left meanwhile.
func (s *stream) await(block func()) (hasLeft bool) {
	if s.waiter == nil {
		block()
		return false
	}
	end := s.waiter.BeginWait()
	block()
	return end()
}

func (s *stream) leave() {
	s.dec.close()
	decoders[s.codec].Put(s.dec)
	s.dec = nil
	s.lane.release()
}

func (l *lane) release() {
	<-l.slots
	if l.pool != nil {
		l.pool.Release(l.decoderBytes())
	}
}

// decode reads from the decoder, and moves to another lane when it has to.
func (s *stream) decode(p []byte) (int, error) {
	n, err := s.dec.Read(p)
	for {
		next := s.lane.next
		switch {
		case err == errMemory && s.lane.wider != nil:
			next = s.lane.wider
		case s.decoded+int64(n) <= s.lane.output:
			s.decoded += int64(n)
			return n, err
		case next.pool != nil && next.pool.TryAcquire(next.decoderBytes()):
			s.lane.release()
			s.lane = next
			if s.awaitSlot(next) {
				return 0, errProducerLeft
			}
			continue
		}
		s.leave()
		if err := s.enter(next); err != nil {
			return 0, err
		}
		if _, err := io.CopyN(io.Discard, s.dec, s.decoded); err != nil {
			return 0, err
		}
		n, err = s.dec.Read(p)
	}
}
