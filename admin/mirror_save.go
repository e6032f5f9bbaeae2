package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ReadMissing passes handle each committed record that only the source has, and that the mirror will never copy. It
// refuses a source that may still commit more. The record is valid only during the call.
func (r *MirrorComparison) ReadMissing(ctx context.Context, handle func(*Record) error) error {
	x := r.compared
	topics := x.withFate(copyHasEnded, sourceIsGone, nameIsTaken, foundTooLate)
	for _, t := range topics {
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
	for _, t := range topics {
		for i, log := range t.logs {
			d := logDiff{source: source, local: local, compacted: strings.Contains(t.configs["cleanup.policy"], "compact")}
			d.there = span{topic: t.name, partition: int32(i), start: log.start, at: t.firstUnshared(i), end: log.lastStable}
			if t.fate == copyHasEnded && i < len(t.mirrored.Partitions) {
				p := t.mirrored.Partitions[i]
				d.here = span{topic: t.name, partition: p.Partition, start: p.LogStartOffset, end: p.CopyEnd}
			}
			if err := d.run(ctx, emit); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFinal refuses a topic of which either cluster cannot show all committed records yet.
func (t *topicPair) checkFinal() error {
	if err := cmp.Or(t.logsErr, about("topic", t.name, t.configsErr)); err != nil {
		return err
	}
	for i, log := range t.logs {
		if log.lastStable < max(log.highWatermark, log.end) {
			return fmt.Errorf("%s-%d has writes, an open transaction or unreplicated records on the source; "+
				"stop its producers, start all of its brokers, and wait until the transaction ends or times out", t.name, i)
		}
	}
	if t.fate != copyHasEnded {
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
	compacted   bool
}

// presence says what the copy has at the offset of a record of the source.
type presence int

const (
	sameRecord presence = iota
	otherRecord
	noRecord
)

func (d *logDiff) run(ctx context.Context, emit func(*kgo.Record) error) error {
	if err := d.includeAborted(ctx); err != nil {
		return err
	}
	from, err := d.findSharedOffset(ctx)
	if err != nil {
		return err
	}
	hasDiverged := false
	return d.scan(ctx, from, d.there.end, func(record *kgo.Record, found presence) error {
		hasDiverged = hasDiverged || found == otherRecord || record.Offset >= d.there.at
		// Before that, compaction has removed a missing record, and producing it again would bring an old value back.
		if found == sameRecord || d.compacted && !hasDiverged {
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

var errScanEnded = errors.New("the scan has ended early")

// findSharedOffset searches backwards for a record that both logs have, because the source may have lost its last records
// in the outage, and written others. Logs that agree on a record agree before it.
func (d *logDiff) findSharedOffset(ctx context.Context) (int64, error) {
	const firstStep, growth = 64, 16
	first := max(d.there.start, d.here.start)
	if d.here.end <= first {
		return d.there.at, nil
	}
	for step := int64(firstStep); step > 0 && step < d.there.at-first; step *= growth {
		isShared := false
		err := d.scan(ctx, d.there.at-step, d.there.at, func(_ *kgo.Record, found presence) error {
			if found == noRecord && d.compacted {
				return nil
			}
			isShared = found == sameRecord
			return errScanEnded
		})
		if err != nil && !errors.Is(err, errScanEnded) {
			return 0, err
		}
		if isShared {
			return d.there.at - step, nil
		}
	}
	return min(first, d.there.at), nil
}

// scan visits the source's committed records in a range of offsets.
func (d *logDiff) scan(ctx context.Context, from, until int64, visit func(*kgo.Record, presence) error) error {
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
		if err := visit(record, presenceOf(record, own)); err != nil {
			return err
		}
	}
	return nil
}

func presenceOf(record, own *kgo.Record) presence {
	sameHeader := func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }
	switch {
	case own == nil || own.Offset != record.Offset:
		return noRecord
	case own.Timestamp.Equal(record.Timestamp) && bytes.Equal(own.Key, record.Key) && bytes.Equal(own.Value, record.Value) &&
		slices.EqualFunc(own.Headers, record.Headers, sameHeader):
		return sameRecord
	}
	return otherRecord
}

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
