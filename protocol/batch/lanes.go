package batch

import (
	"fmt"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/klamm/klamm/protocol"
)

// Decoders run in two lanes, so that large batches and decompression bombs delay only
// each other. Every batch starts in the small lane. One that outgrows it gives up its
// decoder, waits for the large lane, and is decompressed again from its start.
// While the small lane is full, a batch that may be tiny starts in an express lane instead.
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
	slots  chan struct{} // a token per open decoder; others wait
	memory int           // for each decoder's window or block
	// A batch moves to the next lane if its output exceeds this. The last lane has no next lane.
	output int64
	next   *lane
}

type laneSet struct {
	express, small, large lane
	// recompressing has a token per small batch that is held uncompressed.
	recompressing chan struct{}
}

var lanes atomic.Pointer[laneSet]

func init() { SetMemoryLimit(defaultMemoryLimit) }

// SetMemoryLimit limits the memory of all decoders of the process. The default is 1 GiB,
// and about 25 MiB are used even with a lower limit.
func SetMemoryLimit(bytes int64) {
	procs := runtime.GOMAXPROCS(0)
	slots := func(memory int64, each, most int) chan struct{} {
		return make(chan struct{}, max(1, min(int(memory/int64(each+decoderOverhead)), most)))
	}
	largeBytes := bytes / 8 * 5
	large := slots(largeBytes, maxWindow, procs/2)
	set := &laneSet{
		express:       lane{slots: make(chan struct{}, 1), memory: smallBatch, output: tinyBatch},
		small:         lane{slots: slots(bytes/4, smallBatch, 2*procs), memory: smallBatch, output: smallBatch},
		large:         lane{slots: large, memory: max(2*smallBatch, int(largeBytes)/cap(large)-decoderOverhead)},
		recompressing: slots(bytes/8, smallRecompress, 2*procs),
	}
	set.express.next, set.small.next = &set.small, &set.large
	lanes.Store(set)
}

// first returns the lane in which a batch with this many compressed bytes starts.
func (set *laneSet) first(compressed int) *lane {
	if compressed <= tinyInput && len(set.small.slots) == cap(set.small.slots) {
		return &set.express
	}
	return &set.small
}

// enter waits for a slot in a lane and opens the stream's decoder. leave must follow,
// also after an error.
func (s *stream) enter(l *lane) error {
	hasLeft := s.awaitSlot(l)
	s.lane, s.dec = l, newDecoder(s.codec)
	if err := s.dec.reset(s.src, decodeOptions{memory: l.memory, strict: s.strict}); err != nil || !hasLeft {
		return err
	}
	return errProducerLeft
}

// awaitSlot reports whether the batch's producer has left during the wait.
func (s *stream) awaitSlot(l *lane) (hasLeft bool) {
	if s.waiter == nil {
		l.slots <- struct{}{}
		return false
	}
	select {
	case l.slots <- struct{}{}:
		return false
	default:
	}
	end := s.waiter.BeginWait()
	l.slots <- struct{}{}
	return end()
}

func (s *stream) leave() {
	s.dec.close()
	decoders[s.codec].Put(s.dec)
	s.dec = nil
	<-s.lane.slots
}

// decode reads from the decoder, and moves to the next lane when it has to.
func (s *stream) decode(p []byte) (int, error) {
	n, err := s.dec.Read(p)
	for next := s.lane.next; next != nil && (err == errMemory || s.decoded+int64(n) > s.lane.output); next = next.next {
		s.leave()
		if err := s.enter(next); err != nil {
			return 0, err
		}
		if _, err := io.CopyN(io.Discard, s.dec, s.decoded); err != nil {
			return 0, err
		}
		n, err = s.dec.Read(p)
	}
	s.decoded += int64(n)
	return n, err
}
