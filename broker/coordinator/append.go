package coordinator

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// ValueRecord returns the record that gives a key a value. kmsg returns nil for a value that it cannot encode, which
// would be stored as a tombstone. The record then has no key either, so that its outcome fails.
func ValueRecord(key, value []byte) Record {
	if value == nil {
		return Record{}
	}
	return Record{Key: key, Value: value}
}

// append appends the records of an outcome and has them replayed. Records that
// may be split go in as many batches as they need; when one fails, those before
// it stay.
func (s *shard) append(o *Outcome) error {
	if slices.ContainsFunc(o.Records, func(r Record) bool { return r.Key == nil }) {
		return fmt.Errorf("append a record without a key: %w", wire.ErrUnencodable)
	}
	now := time.Now().UnixMilli()
	maxBytes := s.replica.Config().MaxMessageBytes
	options := batch.Options{Codec: s.cfg.Codec, Producer: o.Producer, Transactional: o.Producer != nil}
	if o.Mandatory {
		maxBytes = math.MaxInt32
	}
	if o.Records[0].Control {
		options.Codec, options.Control = batch.CodecNone, true
		options.Producer = &batch.Producer{ID: o.Producer.ID, Epoch: o.Producer.Epoch, BaseSequence: -1}
	}
	builder := batch.NewBuilder(options)
	from := 0
	for i := range o.Records {
		r := &o.Records[i]
		r.TimestampMs, r.ProducerID, r.ProducerEpoch = now, -1, -1
		if o.Producer != nil {
			r.ProducerID, r.ProducerEpoch, r.Transactional = o.Producer.ID, o.Producer.Epoch, true
		}
		if o.Split && i > from && builder.Size()+recordRoom+len(r.Key)+len(r.Value) > maxBytes {
			if err := s.appendBatch(builder, o.Records[from:i], o, maxBytes); err != nil {
				return err
			}
			builder.Reset(options)
			from = i
		}
		builder.Append(batch.Record{Key: r.Key, Value: r.Value, Timestamp: now})
	}
	return s.appendBatch(builder, o.Records[from:], o, maxBytes)
}

// recordRoom is more than a record takes beside key and value.
const recordRoom = 64

func (s *shard) appendBatch(builder *batch.Builder, records []Record, o *Outcome, maxBytes int) error {
	b, err := builder.Build()
	if err != nil {
		return err
	}
	if len(b) > maxBytes {
		return fmt.Errorf("%d records take %d bytes, more than %d: %w", len(records), len(b), maxBytes, protocol.ErrRecordListTooLarge)
	}
	number, began := s.appends.Add(1), time.Now()
	appended, err := s.appendInEpoch(b, o.Conditions)
	if err != nil {
		return err
	}
	s.tail, s.state, s.stateNumber = tail{appended, number, began}, appended, number
	s.flushDue = s.flushDue || appended.FlushDue
	if o.Applied {
		return nil
	}
	for i := range records {
		records[i].Offset, records[i].LeaderEpoch = appended.FirstOffset+int64(i), s.epoch
		s.machine.Replay(records[i])
	}
	return nil
}

// flush syncs the appends that flush.messages keeps from being committed. Those of
// timers and of clients that have left have no caller to do it.
func (s *shard) flush() {
	if !s.flushDue {
		return
	}
	s.flushDue = false
	if err := s.replica.Flush(s.tail.Appended); err != nil && !errors.Is(err, protocol.ErrNotLeaderForPartition) {
		s.log.Warn().Err(err).Msg("failed to flush coordinator records")
	}
}

// EpochAppender is a Partition that checks the leader epoch atomically with the
// append.
type EpochAppender interface {
	AppendInEpoch(epoch protocol.LeaderEpoch, batch []byte, inSync bool, opts storage.AppendOptions) (replica.Appended, error)
}

var _ EpochAppender = (*replica.Partition)(nil)

// appendInEpoch succeeds only in the shard's own leader epoch. The shard of a later
// epoch may already have loaded the log, and would never see the batch.
func (s *shard) appendInEpoch(b batch.Batch, opts storage.AppendOptions) (replica.Appended, error) {
	opts.Coordinator = true
	if p, ok := s.replica.(EpochAppender); ok {
		return p.AppendInEpoch(s.epoch, b, true, opts)
	}
	// Another implementation may append the batch, but it is not acknowledged.
	appended, err := s.replica.AppendAsLeader(b, true, opts)
	if err == nil && appended.LeaderEpoch != s.epoch {
		err = protocol.ErrNotLeaderForPartition
	}
	return appended, err
}
