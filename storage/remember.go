package storage

import (
	"io"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// rememberWindow bounds how far in front of a producer's known batches its
// earlier ones are looked for. What it had in flight stands close together: five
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
	missing := producer.MaxBatches - p.Count
	first, budget := p.Batches[0].FirstOffset(), int64(rememberWindow)
	for i := l.segmentIndexLocked(first - 1); i >= 0 && budget > 0 && len(found) < missing; i-- {
		s := l.segments[i]
		from, position, err := l.beforeLocked(s, first, budget)
		if err != nil {
			return l.rememberFailedLocked(err)
		}
		var here []producer.Batch
		if err := l.walkLocked(s, from, func(b batch.Batch, _ *segment.Scanner) error {
			if b.BaseOffset() >= first {
				return io.EOF
			}
			if b.ProducerID() == p.ID && b.ProducerEpoch() == p.Epoch && !b.IsControl() {
				here = append(here, producer.Summarize(b))
			}
			return nil
		}); err != nil {
			return l.rememberFailedLocked(err)
		}
		found = append(here, found...)
		budget -= s.Size - position
	}
	p.Prepend(found)
	return nil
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
