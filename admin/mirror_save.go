package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ReadMissing passes handle each committed record that only the source has in the compared topics. It
// refuses a source that may still commit more. The record is valid only during the call.
func (r *MirrorComparison) ReadMissing(ctx context.Context, handle func(*Record) error) error {
	x := r.compared
	for _, t := range x.topics {
		if err := t.checkFinal(); err != nil {
			return err
		}
	}
	var record Record
	emit := func(found *kgo.Record) error {
		record.load(found)
		if record.Truncated {
			return fmt.Errorf("%s-%d at offset %d: %s", found.Topic, found.Partition, found.Offset, record.DecodeError)
		}
		return handle(&record)
	}
	committed := Selection{ReadCommitted: true}
	source, local := x.source.newReader(committed), x.c.newReader(committed)
	for _, t := range x.topics {
		for i, log := range t.logs {
			d := logDiff{source: source, local: local}
			d.there = span{topic: t.name, partition: int32(i), start: log.start, at: t.firstUnshared(i), end: log.lastStable}
			if t.hasCopy() && i < len(t.mirrored.Partitions) {
				p := t.mirrored.Partitions[i]
				d.here = span{topic: t.name, partition: p.Partition, start: p.LogStartOffset, end: p.CopyEnd}
				if t.fate == beingCopied {
					d.here.end = p.lastStableOffset
				}
			}
			if err := d.run(ctx, emit); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *topicPair) hasCopy() bool { return t.fate == beingCopied || t.fate == copyHasEnded }

// checkFinal refuses a topic of which either cluster cannot show all committed records yet.
func (t *topicPair) checkFinal() error {
	if t.logsErr != nil {
		return t.logsErr
	}
	for i, log := range t.logs {
		if log.lastStable < max(log.highWatermark, log.end) {
			return fmt.Errorf("%s-%d has writes, an open transaction or unreplicated records on the source; "+
				"stop its producers, start all of its brokers, and wait until the transaction ends or times out, or name other topics", t.name, i)
		}
	}
	if !t.hasCopy() {
		return nil
	}
	for _, p := range t.mirrored.Partitions {
		if p.LogEndOffset < 0 || p.lastStableOffset < p.CopyEnd {
			return fmt.Errorf("%s-%d has no leader here, or its failover has not ended; check klamm mirror status", t.name, p.Partition)
		}
	}
	return nil
}

// logDiff finds the committed records of one partition that only the source has.
type logDiff struct {
	source, local *reader
	// there is positioned where the logs are known to part. here ends where the copy has ended, and may be empty.
	there, here span
}

func (d *logDiff) run(ctx context.Context, emit func(*kgo.Record) error) error {
	if err := d.includeAborted(ctx); err != nil {
		return err
	}
	from, err := d.findLastShared(ctx)
	if err != nil {
		return err
	}
	subject := topicIndex{d.there.topic, d.there.partition}.String()
	return d.scan(ctx, from, d.there.end, func(record *kgo.Record, isShared bool) error {
		d.local.c.noteProgress(subject, record.Offset-from, d.there.end-from)
		if isShared {
			return nil
		}
		return emit(record)
	})
}

// includeAborted moves the position before the transactions that were open at the end of the copy. A failover
// of release bfd54c24 has not recorded where they begin.
func (d *logDiff) includeAborted(ctx context.Context) error {
	last := d.here
	last.at = last.end - 1
	if last.at < last.start {
		return nil
	}
	response, err := d.local.next(ctx, last)
	if err != nil {
		return err
	}
	for _, aborted := range response.AbortedTransactions {
		d.there.at = d.there.clamp(min(d.there.at, aborted.FirstOffset))
	}
	return nil
}

// findLastShared returns the offset after the last record that both logs have before the position. The source may have
// lost its last records in the outage, and written others. Logs that agree on a record agree before it. Without such
// a record, as after compaction or a deletion here, nothing shows that the copy has ever had the source's records.
func (d *logDiff) findLastShared(ctx context.Context) (int64, error) {
	const firstStep, lastStep = 64, 1 << 20
	first, after := max(d.there.start, d.here.start), int64(-1)
	until, step := min(d.there.at, d.here.end), int64(firstStep)
	for until > first && after < 0 {
		from := max(until-step, first)
		err := d.scan(ctx, from, until, func(record *kgo.Record, isShared bool) error {
			if isShared {
				after = record.Offset + 1
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		until, step = from, min(16*step, lastStep)
	}
	return max(after, d.there.start), nil
}

// scan visits the source's committed records in a range of offsets.
func (d *logDiff) scan(ctx context.Context, from, until int64, visit func(_ *kgo.Record, isShared bool) error) error {
	there, here := d.there, d.here
	there.at, there.end, here.at, here.end = from, until, max(from, here.start), min(until, here.end)
	nextOwn, stop := iter.Pull2(d.local.records(ctx, here))
	defer stop()
	own, ownErr, _ := nextOwn()
	for record, err := range d.source.records(ctx, there) {
		if err != nil {
			return onSource(err)
		}
		for own != nil && own.Offset < record.Offset {
			own, ownErr, _ = nextOwn()
		}
		if ownErr != nil {
			return ownErr
		}
		if err := visit(record, own != nil && isSameRecord(record, own)); err != nil {
			return err
		}
	}
	return nil
}

func isSameRecord(a, b *kgo.Record) bool {
	isSameHeader := func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }
	return a.Offset == b.Offset && a.Timestamp.Equal(b.Timestamp) && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, isSameHeader)
}

var errScanEnded = errors.New("the caller has ended the scan")

// records yields those of a span. An error comes without a record, and ends the sequence.
func (r *reader) records(ctx context.Context, s span) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		err := r.readSpan(ctx, s, func(piece []*kgo.Record) error {
			for _, record := range piece {
				if !yield(record, nil) {
					return errScanEnded
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errScanEnded) {
			yield(nil, err)
		}
	}
}
