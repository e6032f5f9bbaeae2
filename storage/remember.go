package storage

import (
	"fmt"
	"io"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// rememberWindow is how far before a producer's known batches the search for
// its earlier ones begins. What it had in flight stands close together: five
// batches, and what others have written meanwhile.
const rememberWindow = 16 << 20

// rememberLocked finds the batches of a producer that a snapshot has left out:
// Kafka's format keeps the last one alone. A producer that had several in
// flight when its node stopped, in the log but unanswered, sends all of them
// again, and all of them must be known. A start reads no log for the sake of
// that; the producer's first batch that seems out of order does.
func (l *Log) rememberLocked(p *producer.Entry) error {
	p.Partial = false
	var found []producer.Batch // in front of those that are known, oldest first
	missing := wire.MaxBatchesInFlight - p.Count
	first, budget := p.Batches[0].FirstOffset(), int64(rememberWindow)
	for i := l.segmentIndexLocked(first - 1); i >= 0 && budget > 0 && len(found) < missing; i-- {
		s := l.segments[i]
		here, position, err := l.earlierBatchesLocked(s, p, budget)
		if err != nil {
			return l.rememberFailedLocked(err)
		}
		found = append(here, found...)
		budget -= s.Size - position
	}
	p.Prepend(found)
	if p.Count < wire.MaxBatchesInFlight && budget > 0 && l.offloadedTo > l.logStart {
		p.Partial, p.SearchBytes, p.SearchEnd = true, int32(budget), min(first, l.segments[0].Base)
	}
	return nil
}

// rememberFurtherLocked searches beyond rememberWindow for a batch that seems to be a retry, up to the
// start of a segment. Resume points would otherwise forget what a replay of that segment knows.
func (l *Log) rememberFurtherLocked(p *producer.Entry, b batch.Batch) error {
	i := l.segmentIndexLocked(p.Batches[p.Count-1].LastOffset)
	window := int64(2 * rememberWindow)
	for ; i >= 0 && p.Count < wire.MaxBatchesInFlight && p.BeginsAfter(b); window *= 2 {
		found, position, err := l.earlierBatchesLocked(l.segments[i], p, window)
		if err != nil {
			return l.rememberFailedLocked(err)
		}
		p.Prepend(found)
		if position == 0 {
			break
		}
	}
	return nil
}

// earlierBatchesLocked returns a producer's last batches in a segment that lie within a number of bytes
// before those that it remembers. It also returns the position at which the search has begun.
func (l *Log) earlierBatchesLocked(s *segment.Segment, p *producer.Entry, window int64) (found []producer.Batch, position int64, _ error) {
	first := p.Batches[0].FirstOffset()
	from, position, err := l.beforeLocked(s, first, window)
	if err != nil {
		return nil, 0, err
	}
	err = l.walkLocked(s, from, func(b batch.Batch, _ *segment.Scanner) error {
		if b.BaseOffset() >= first {
			return io.EOF
		}
		if isDataOf(b, p) {
			found = append(found[max(len(found)-wire.MaxBatchesInFlight, 0):], producer.Summarize(b))
		}
		return nil
	})
	return found, position, err
}

func isDataOf(b batch.Batch, p *producer.Entry) bool {
	return b.ProducerID() == p.ID && b.ProducerEpoch() == p.Epoch && !b.IsControl()
}

// findDuplicateLocked returns the batch that b repeats. It fails with a *RemoteSearch if only remote
// records can tell.
func (l *Log) findDuplicateLocked(b batch.Batch) (known producer.Batch, ok bool, _ error) {
	known, ok = l.producers.Find(b)
	p := l.producers.Forgotten(b)
	if ok || p == nil {
		return known, ok, nil
	}
	if p.SearchBytes == 0 {
		err := l.rememberLocked(p)
		if err == nil && !p.Partial {
			err = l.rememberFurtherLocked(p, b)
		}
		if err != nil {
			return known, false, err
		}
		known, ok = l.producers.Find(b)
	}
	if !ok && p.Partial && p.SearchEnd > l.logStart && p.BeginsAfter(b) {
		return known, false, &RemoteSearch{log: l, producer: *p}
	}
	return known, ok, nil
}

// RemoteSearch is the error of an append whose batch may repeat a batch that is only in remote storage. A
// caller that can read the remote records passes them to Continue, and appends again. For any other caller,
// the batch is out of order.
type RemoteSearch struct {
	log      *Log
	producer producer.Entry
}

// Error names the producer, and the offset below which its batches are.
func (s *RemoteSearch) Error() string {
	return fmt.Sprintf("the earlier batches of producer %d are in remote storage, below offset %d", s.producer.ID, s.producer.SearchEnd)
}

// Unwrap returns protocol.ErrOutOfOrderSequenceNumber.
func (s *RemoteSearch) Unwrap() error { return protocol.ErrOutOfOrderSequenceNumber }

// Offset returns the offset whose block is searched next.
func (s *RemoteSearch) Offset() int64 { return s.producer.SearchEnd - 1 }

// Continue searches remote blocks, of which the first must hold Offset. It releases the blocks.
func (s *RemoteSearch) Continue(blocks *Blocks) error {
	defer blocks.Revoke()
	found, from, size, err := s.scan(blocks)
	if err != nil {
		return err
	}
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	p := s.log.producers.ByID[s.producer.ID]
	if p == nil || !p.Partial || p.Epoch != s.producer.Epoch || p.SearchEnd != s.producer.SearchEnd {
		return nil // the next append knows better
	}
	p.Prepend(found)
	p.SearchEnd, p.SearchBytes = from, int32(max(int64(p.SearchBytes)-size, 0))
	p.Partial = p.Count < wire.MaxBatchesInFlight && p.SearchBytes > 0
	return nil
}

// scan returns the producer's batches in the first block, and the offset and size of what it has searched.
func (s *RemoteSearch) scan(blocks *Blocks) (found []producer.Batch, from, size int64, _ error) {
	blocks.mu.Lock()
	defer blocks.mu.Unlock()
	if blocks.released {
		return nil, 0, 0, errRevoked
	}
	from = s.Offset() // the search advances even if compaction has left a gap
	for rest := blocks.Data[0]; len(rest) > 0; {
		b, tail, err := batch.Next(rest)
		if err != nil {
			return nil, 0, 0, err
		}
		if b.BaseOffset() < s.producer.SearchEnd && isDataOf(b, &s.producer) {
			found = append(found, producer.Summarize(b))
		}
		from, rest = min(from, b.BaseOffset()), tail
	}
	return found, from, int64(len(blocks.Data[0])), nil
}

// rememberFailedLocked: damage that the walk met is no reason to refuse the
// append, which then is out of order as it seemed. The disk's errors are.
func (l *Log) rememberFailedLocked(err error) error {
	if segment.IsDamage(err) {
		l.log.Warn().Err(err).Str("path", l.path).Msg("cannot read a producer's earlier batches to detect duplicates")
		return nil
	}
	return l.failLocked(err)
}

// beforeLocked returns an offset of a segment from which on about size bytes lie
// in front of first, and the position where that is.
func (l *Log) beforeLocked(s *segment.Segment, first, size int64) (offset, position int64, err error) {
	v, err := l.viewLocked(s, &s.Offsets, segment.IndexSuffix)
	if err != nil {
		return 0, 0, err
	}
	defer v.Release()
	end, ok, err := v.Floor(segment.ByKey, first-s.Base)
	if err != nil || !ok {
		return s.Base, 0, err
	}
	start, ok, err := v.Floor(segment.ByValue, end.Value-size)
	if err != nil || !ok {
		return s.Base, 0, err
	}
	return s.Base + start.Key, start.Value, nil
}
