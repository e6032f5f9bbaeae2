package controller

import (
	"time"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// A batch is closed at this many records or bytes. Followers apply a batch as a unit, so a large
// batch would delay the next one. Also, a change to a broker with 100,000 partitions must not
// become one huge Raft entry.
const (
	maxBatchRecords = 10_000
	maxBatchBytes   = 1 << 20
)

// maxDecisionBytes bounds the records of one decision. A small request can repeat a long
// name in each of them.
const maxDecisionBytes = 32 << 20

// recordOverhead is the most that a record adds to a batch besides its frame: length, attributes,
// two deltas, key and header count.
const recordOverhead = 24

// round holds the batches that were decided together. They are proposed one after another.
type round struct {
	batches   []*proposal
	next      int64 // offset of the next record
	sealed    bool  // the next record starts a new batch
	continues bool  // one of its ops continues in the next round
	scratch   []byte
}

// proposal is one batch and the ops that wait for it.
type proposal struct {
	first   int64         // offset of its first record
	level   feature.Level // the metadata.version of all its records
	records []record.Record
	control []record.Control // instead of records
	bytes   int
	ops     []*op // completed when it is committed
}

func (p *proposal) takes(level feature.Level, records, bytes int) bool {
	return p.level == level && len(p.records)+records <= maxBatchRecords && p.bytes+bytes <= maxBatchBytes
}

// full reports whether the round should take no further op.
func (r *round) full() bool {
	if r.continues || r.sealed || len(r.batches) > 1 {
		return true
	}
	return len(r.batches) == 1 && !r.last().takes(r.last().level, 1, recordOverhead)
}

func (r *round) empty() bool { return len(r.batches) == 0 }

func (r *round) last() *proposal { return r.batches[len(r.batches)-1] }

var errTooLarge = protocol.Errorf(protocol.ErrPolicyViolation, "Unable to perform excessively large batch operation.")

// measure returns the sizes of records in a batch, and their sum. It returns an error for the
// client if one record does not fit in a batch, or if the records must be atomic, need several
// batches, and metadata.version has no transactions.
func (r *round) measure(o *op, level feature.Level, records []record.Record) (sizes []int, total int, err error) {
	sizes = make([]int, len(records))
	for i, rec := range records {
		r.scratch = record.AppendFrame(r.scratch[:0], rec, level)
		sizes[i] = len(r.scratch) + recordOverhead
		if total += sizes[i]; sizes[i] > maxBatchBytes || total > maxDecisionBytes {
			return nil, 0, errTooLarge
		}
		if sizes[i] > record.MaxStringBytes && record.LongestString(rec, level) > record.MaxStringBytes {
			return nil, 0, protocol.Errorf(protocol.ErrInvalidRequest, "A string in the %s would exceed %d bytes.",
				record.Name(rec), record.MaxStringBytes)
		}
	}
	needsSeveralBatches := len(records) > maxBatchRecords || total > maxBatchBytes
	if o.atomic && needsSeveralBatches && !level.HasTransactions() {
		return nil, 0, errTooLarge
	}
	return sizes, total, nil
}

// measureControl fails if control records do not fit in one batch. Voters can be that large,
// because they choose their own endpoints.
func measureControl(records []record.Control) error {
	if len(records) > 0 && len(record.EncodeControlBatch(records, 0, 0, 0)) > maxBatchBytes {
		return errTooLarge
	}
	return nil
}

// add appends an op's records, of which there must be at least one, with the sizes from measure.
// The op completes with the last of them.
func (r *round) add(o *op, level feature.Level, records []record.Record, sizes []int, total int) {
	switch {
	case !o.atomic || (!r.empty() && r.last().takes(level, len(records), total)):
	case len(records) <= maxBatchRecords && total <= maxBatchBytes:
		r.sealed = true
	default:
		// A transaction gets its own batches, so earlier ops are committed before it begins.
		name := o.name
		records = append(append([]record.Record{&record.BeginTransaction{Name: &name}}, records...), &record.EndTransaction{})
		sizes = append(append([]int{recordOverhead + len(name)}, sizes...), recordOverhead)
		r.sealed = true
	}
	for i, rec := range records {
		r.push(level, rec, sizes[i])
	}
	r.last().ops = append(r.last().ops, o)
}

func (r *round) push(level feature.Level, rec record.Record, bytes int) {
	if r.empty() || r.sealed || !r.last().takes(level, 1, bytes) {
		r.batches = append(r.batches, &proposal{first: r.next, level: level})
		r.sealed = false
	}
	p := r.last()
	p.records = append(p.records, rec)
	p.bytes += bytes
	r.next++
	_, r.sealed = rec.(*record.EndTransaction)
}

// addControl appends an op's control records as a batch of their own. The op completes when that
// batch is committed. The caller sets besides if it has just added other records of the op, whose
// commit then no longer completes the op.
func (r *round) addControl(o *op, records []record.Control, besides bool) {
	if besides {
		r.detachLast()
	}
	r.batches = append(r.batches, &proposal{first: r.next, control: records, ops: []*op{o}})
	r.next += int64(len(records))
	r.sealed = true
}

// detachLast removes the last added op from its batch, so that the batch's commit does not complete
// it.
func (r *round) detachLast() {
	last := r.last()
	last.ops = last.ops[:len(last.ops)-1]
}

// follow attaches an op without records to the last batch, so that the op completes when the
// records that were decided before it are committed.
func (r *round) follow(o *op) { r.last().ops = append(r.last().ops, o) }

// encode returns the batch for the log. The state machine sets its base offset.
func (p *proposal) encode(epoch protocol.ControllerEpoch, now time.Time) []byte {
	if p.control != nil {
		return record.EncodeControlBatch(p.control, 0, epoch, now.UnixMilli())
	}
	return record.EncodeBatch(p.records, p.level, 0, epoch, now.UnixMilli())
}
