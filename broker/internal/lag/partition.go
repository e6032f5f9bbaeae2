package lag

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// partition is the search for the oldest unconsumed records of all positions in a partition.
// It moves forward through the log, and jumps from one position to the next.
type partition struct {
	tp          protocol.TopicPartition
	topicID     protocol.UUID
	leaderEpoch protocol.LeaderEpoch

	offsets []int64  // of the positions, sorted and distinct
	oldest  []record // for offsets[:len(oldest)]
	// cursor is the next offset to read. No record lies between the first open position and it.
	cursor    int64
	readBytes int // of the next read

	// The first successful read sets these. end is Unknown until then.
	end  int64 // the high watermark
	seen time.Time
	// stable is the last stable offset of the latest read.
	stable int64
}

type record struct{ offset, timestampMs int64 }

func newPartition(tp protocol.TopicPartition, topicID protocol.UUID, epoch protocol.LeaderEpoch, offsets []int64) *partition {
	slices.Sort(offsets)
	return &partition{
		tp: tp, topicID: topicID, leaderEpoch: epoch,
		offsets: slices.Compact(offsets), cursor: offsets[0], readBytes: firstReadBytes, end: Unknown,
	}
}

// done reports whether the search has nothing more to read.
func (p *partition) done() bool {
	return len(p.oldest) == len(p.offsets) || p.end != Unknown && p.cursor >= p.end
}

// unstable reports whether the cursor is beyond the reach of a read_committed read.
func (p *partition) unstable() bool { return p.end != Unknown && p.cursor >= p.stable }

// lag returns that of one position. If the search has not found its record, the records are
// counted from the position and the age is unknown.
func (p *partition) lag(position Position) (records int64, age time.Duration) {
	if p.end == Unknown || position.Offset > p.end {
		return Unknown, Unknown
	}
	first := record{offset: max(position.Offset, p.cursor), timestampMs: Unknown}
	if i, _ := slices.BinarySearch(p.offsets, position.Offset); i < len(p.oldest) {
		first = p.oldest[i]
	}
	// Both are upper bounds. Completed may include offsets before the first record.
	records = min(p.end-first.offset, p.end-position.Offset-position.Completed)
	switch {
	case records <= 0:
		return 0, 0
	case first.timestampMs < 0:
		return records, Unknown
	}
	return records, max(p.seen.Sub(time.UnixMilli(first.timestampMs)), 0)
}

// advance takes the result of a read at the cursor.
func (p *partition) advance(ctx context.Context, r *readResult, now time.Time) error {
	if errors.Is(r.err, protocol.ErrOffsetOutOfRange) && p.cursor < r.start {
		p.cursor = r.start
		return nil
	}
	remote := errors.Is(r.err, protocol.ErrOffsetMovedToTieredStorage)
	if r.err != nil && !remote {
		return r.err
	}
	if p.stable = r.stable; p.end == Unknown {
		p.end, p.seen = r.end, now
	}
	if remote {
		p.skipRemote()
	}
	aborted := newAbortedFilter(r.aborted)
	for rest := r.records; len(rest) > 0 && !p.done(); {
		b, next, err := batch.Upconvert(rest)
		if errors.Is(err, batch.ErrIncomplete) {
			break // a response may end within a batch
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if rest = next; aborted.admits(b) && b.LastOffset() >= p.cursor {
			if err := p.search(b); err != nil {
				return err
			}
		}
		p.cursor = max(p.cursor, b.NextOffset())
	}
	return nil
}

// skipRemote leaves the age unknown for the positions at the cursor. Metrics cause no downloads.
func (p *partition) skipRemote() {
	for len(p.oldest) < len(p.offsets) && p.offsets[len(p.oldest)] <= p.cursor {
		p.oldest = append(p.oldest, record{p.cursor, Unknown})
	}
	if len(p.oldest) < len(p.offsets) {
		p.cursor = p.offsets[len(p.oldest)]
	}
}

// errBatchDone ends the walk of a batch that has nothing more for any position.
var errBatchDone = errors.New("no further position in this batch")

// search assigns the batch's records to the open positions at or before them.
func (p *partition) search(b batch.Batch) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	err := b.EachTime(func(delta int32, timestampMs int64) error {
		offset := b.BaseOffset() + int64(delta)
		if offset < p.cursor {
			return nil
		}
		for len(p.oldest) < len(p.offsets) && p.offsets[len(p.oldest)] <= offset {
			p.oldest = append(p.oldest, record{offset, timestampMs})
		}
		if len(p.oldest) == len(p.offsets) {
			return errBatchDone
		}
		if p.cursor = p.offsets[len(p.oldest)]; p.cursor > b.LastOffset() {
			return errBatchDone
		}
		return nil
	})
	if errors.Is(err, errBatchDone) {
		return nil
	}
	return err
}

// abortedFilter hides what a read_committed consumer does not see. It must be shown all
// batches of one read, in order.
type abortedFilter struct {
	later []storage.AbortedTransaction // sorted by first offset
	open  map[int64]bool               // by producer ID
}

func newAbortedFilter(aborted []storage.AbortedTransaction) *abortedFilter {
	byOffset := func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) }
	return &abortedFilter{later: slices.SortedFunc(slices.Values(aborted), byOffset), open: make(map[int64]bool)}
}

func (f *abortedFilter) admits(b batch.Batch) bool {
	for ; len(f.later) > 0 && f.later[0].FirstOffset <= b.LastOffset(); f.later = f.later[1:] {
		f.open[f.later[0].ProducerID] = true
	}
	if b.IsControl() {
		delete(f.open, b.ProducerID())
		return false
	}
	return !b.IsTransactional() || !f.open[b.ProducerID()]
}
