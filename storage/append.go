package storage

import (
	"fmt"
	"math"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// AppendOptions describe the origin of an append and the checks that apply to it.
type AppendOptions struct {
	// Coordinator is set if the batches come from a coordinator on this broker. A coordinator's
	// records have no sequence numbers, and it may write transaction markers.
	Coordinator bool
	// Verified admits a client's first batch of a transaction without a Guard.
	Verified bool
	// Guard admits the first batch of a transaction that the coordinator has confirmed.
	Guard TxnGuard
	// EpochBump says that a marker has the epoch after that of its transaction, so it must not
	// end a transaction of its own epoch (KIP-1228).
	EpochBump bool
	// Ends, if set, admits a marker only while exactly this transaction is open.
	Ends *OpenTransaction
	// AfterRefusal says that the producer's previous batch was refused, and will be retried. Unless
	// the log has that previous batch, the log refuses the new batch with a retriable error.
	// Storing the new batch would make librdkafka report both as delivered. Reporting a sequence
	// gap would make librdkafka resend stored batches in a new producer epoch.
	AfterRefusal bool
}

// AppendResult says what an append has done.
type AppendResult struct {
	// FirstOffset and LastOffset are the offsets of the appended records. For a duplicate, they are
	// the offsets of the original append.
	FirstOffset, LastOffset int64
	// MaxTimestampMs is the largest timestamp of the batches.
	MaxTimestampMs int64
	LogStartOffset int64
	// Duplicate is set if an idempotent producer has sent this batch before. Nothing was appended.
	Duplicate bool
	// FlushDue is set if the unsynced records have reached flush.messages. The caller must then
	// Flush up to LastOffset+1 before it responds or counts the records as replicated.
	FlushDue bool
}

// AppendAsLeader appends batches to one segment, with one write. It sets their base offsets and
// leader epoch in the caller's buffer; the CRC covers neither field. It does not retain the buffer.
// The caller must have validated the batches, including their CRCs and record framing.
//
// The producer state checks return protocol.ErrInvalidProducerEpoch, ErrOutOfOrderSequenceNumber,
// ErrInvalidTxnState or ErrTransactionCoordinatorFenced. ErrNotEnoughReplicas means that the batch
// may have overtaken another and must be sent again. ErrRecordListTooLarge means that the batches
// are larger than a segment. ErrKafkaStorageError means that the disk is full, or has failed now or
// earlier.
func (l *Log) AppendAsLeader(batches []byte, epoch protocol.LeaderEpoch, opts AppendOptions) (AppendResult, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.appendableLocked(); err != nil {
		return AppendResult{}, err
	}
	from := producer.FromClient
	if opts.Coordinator {
		from = producer.FromCoordinator
	}
	l.producers.Begin()
	set := appendSet{first: l.leo, next: l.leo, maxTimestamp: segment.NoTimestamp}
	for rest := batches; len(rest) > 0; {
		b, tail, err := batch.Next(rest)
		if err != nil {
			return AppendResult{}, err
		}
		rest = tail
		b.SetBaseOffset(set.next)
		b.SetLeaderEpoch(int32(epoch))
		if err := set.add(b); err != nil {
			return AppendResult{}, err
		}
		if !b.HasProducerID() {
			continue
		}
		if from == producer.FromClient {
			known, ok, err := l.findDuplicateLocked(b)
			if err != nil {
				return AppendResult{}, err
			}
			if ok {
				return AppendResult{
					FirstOffset: known.FirstOffset(), LastOffset: known.LastOffset,
					MaxTimestampMs: known.Timestamp, LogStartOffset: l.logStart, Duplicate: true,
				}, nil
			}
			if err := l.admitProducerLocked(b); err != nil {
				return AppendResult{}, err
			}
			if opts.AfterRefusal && l.producers.ExpectsEarlierBatch(b) {
				return AppendResult{}, protocol.Errorf(protocol.ErrNotEnoughReplicas,
					"the batch before sequence %d of producer %d was refused; retry from the oldest unacknowledged batch",
					b.BaseSequence(), b.ProducerID())
			}
		}
		if b.IsTransactional() {
			if err := l.checkTransactionLocked(b, opts); err != nil {
				return AppendResult{}, err
			}
		}
		if err := l.producers.Add(b, from); err != nil {
			return AppendResult{}, err
		}
	}
	if set.first == set.next {
		return AppendResult{}, protocol.Errorf(protocol.ErrInvalidRecord, "nothing to append")
	}
	if int64(len(batches)) > int64(l.cfg.SegmentBytes) {
		return AppendResult{}, protocol.Errorf(protocol.ErrRecordListTooLarge,
			"batch of %d bytes exceeds segment.bytes (%d)", len(batches), l.cfg.SegmentBytes)
	}
	by := byProducer
	if opts.Coordinator {
		by = l.brokerWriter()
	}
	if err := l.owner.admit(int64(len(batches)), by); err != nil {
		return AppendResult{}, err
	}
	return l.writeLocked(batches, set)
}

// AppendAsFollower appends batches with the offsets and leader epochs that they have:
// another replica's, or those of the metadata log. The caller has checked their CRCs.
// Offsets must increase, but may have the gaps that compaction leaves.
//
// Limits for producers do not apply. The batches may have magic 0 or 1, they are spread
// over segments as needed, and one that exceeds segment.bytes gets its own segment.
// After an error, the batches for earlier segments stay appended.
func (l *Log) AppendAsFollower(batches []byte) (AppendResult, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.appendableLocked(); err != nil {
		return AppendResult{}, err
	}
	total := AppendResult{FirstOffset: -1, LastOffset: l.leo - 1, MaxTimestampMs: segment.NoTimestamp, LogStartOffset: l.logStart}
	for len(batches) > 0 {
		size, set, err := l.nextRunLocked(batches)
		if err != nil {
			return AppendResult{}, err
		}
		// A follower may use half of the reserve, to keep up with an equally full leader.
		if l.topicID != protocol.MetadataTopicID {
			if err := l.owner.admit(int64(size), l.brokerWriter()); err != nil {
				return AppendResult{}, err
			}
		}
		l.noteCopiedLocked(size)
		result, err := l.writeLocked(batches[:size], set)
		if err != nil {
			return AppendResult{}, err
		}
		if total.FirstOffset >= 0 {
			result.FirstOffset = total.FirstOffset
			result.MaxTimestampMs = max(result.MaxTimestampMs, total.MaxTimestampMs)
		}
		total, batches = result, batches[size:]
	}
	return total, nil
}

// nextRunLocked prepares the append of as many replicated batches as fit in one
// segment, at least one, and returns their size.
func (l *Log) nextRunLocked(batches []byte) (size int, set appendSet, err error) {
	l.producers.Begin()
	set = appendSet{next: l.leo, maxTimestamp: segment.NoTimestamp}
	for size < len(batches) {
		b, _, err := batch.NextStored(batches[size:])
		switch {
		case err != nil:
			return 0, set, err
		case b.BaseOffset() < set.next:
			return 0, set, fmt.Errorf("append to %s at offset %d, which is below the log end offset %d",
				l.path, b.BaseOffset(), set.next)
		case size == 0:
			set.first = b.BaseOffset()
		case size+b.Size() > int(l.cfg.SegmentBytes) || b.LastOffset()-set.first > math.MaxInt32:
			return size, set, nil
		}
		if err := set.add(b); err != nil {
			return 0, set, err
		}
		if b.HasProducerID() {
			if err := l.producers.Add(b, producer.FromLog); err != nil {
				return 0, set, err
			}
		}
		size += b.Size()
	}
	return size, set, nil
}

// appendableLocked returns an error if the log cannot accept appends. Only a replica that is
// becoming a follower truncates. So an append during a truncation is a late one from its time as
// leader, and gets NOT_LEADER_OR_FOLLOWER.
func (l *Log) appendableLocked() error {
	if l.cutting {
		return fmt.Errorf("%s is being truncated: %w", l.path, protocol.ErrNotLeaderForPartition)
	}
	return l.usableLocked()
}

// appendSet sums up the batches of one append.
type appendSet struct {
	first, next  int64 // offsets, next exclusive
	maxTimestamp int64
}

func (set *appendSet) add(b batch.Batch) error {
	if b.LastOffsetDelta() < 0 || b.BaseOffset() > math.MaxInt64-1-int64(b.LastOffsetDelta()) {
		return protocol.Errorf(protocol.ErrInvalidRecord,
			"invalid base offset %d or last offset delta %d", b.BaseOffset(), b.LastOffsetDelta())
	}
	set.next = b.NextOffset()
	set.maxTimestamp = max(set.maxTimestamp, b.MaxTimestamp())
	return nil
}

// writeLocked writes batches to the active segment, after a roll if one is due. It then updates the
// indexes, the leader epochs and the log end offset, and commits the pending changes of the
// producer state. The batch headers must be final.
func (l *Log) writeLocked(batches []byte, set appendSet) (AppendResult, error) {
	l.assertAppendLocked(set)
	if err := l.readyLocked(l.activeLocked()); err != nil {
		return AppendResult{}, err
	}
	if set.next-1-set.first > math.MaxInt32 {
		return AppendResult{}, protocol.Errorf(protocol.ErrInvalidRecord,
			"offsets %d to %d do not fit one segment", set.first, set.next-1)
	}
	if l.shouldRollLocked(int64(len(batches)), set) {
		if err := l.rollLocked(set); err != nil {
			return AppendResult{}, err
		}
	}
	s := l.activeLocked()
	file, err := l.openLocked(s)
	if err != nil {
		return AppendResult{}, err
	}
	if s.Sealed || s.Stale {
		if err := l.unsealLocked(s); err != nil {
			return AppendResult{}, err
		}
	}
	if err := l.withBallastLocked(func() error { _, err := file.WriteAt(batches, s.Size); return err }); err != nil {
		// The file may now end with a partial batch, so truncate it. If the disk is only full and
		// the truncation succeeds, the log stays online. Otherwise the log goes offline, and the
		// truncation is an attempt to leave the file with its correct end.
		cut := file.Truncate(s.Size)
		err = fmt.Errorf("append to segment %d of %s at byte %d: %w", s.Base, l.path, s.Size, err)
		if isFull(err) && cut == nil {
			return AppendResult{}, l.owner.refused(err)
		}
		return AppendResult{}, l.failLocked(err)
	}
	l.owner.appended(int64(len(batches)))
	s.AddHint(set.first, s.Size)
	if s.Size == 0 {
		s.FirstTimestamp = set.maxTimestamp
	}
	for rest := batches; len(rest) > 0; {
		var b batch.Batch
		b, rest, _ = batch.NextStored(rest) // the caller has checked the framing
		if epoch := protocol.LeaderEpoch(b.LeaderEpoch()); epoch >= 0 {
			l.epochs.Assign(epoch, b.BaseOffset())
		}
		s.AddBatch(b, s.Size, l.cfg.IndexIntervalBytes)
		s.Size += int64(b.Size())
	}
	l.leo, s.Next = set.next, set.next
	l.assertOrderLocked()
	l.flushWithinLocked()
	l.maybeQueueResumePointLocked()
	if len(l.producers.Pending) > 0 {
		s.Aborted = l.producers.Commit(s.Aborted, l.now())
		l.countProducersLocked()
	}
	due := l.leo-l.flushedTo >= l.cfg.FlushMessages
	if due {
		l.shared.Queue(l.leo, len(batches))
	} else {
		l.shared.AddBacklog(len(batches))
	}
	return AppendResult{
		FirstOffset: set.first, LastOffset: set.next - 1, MaxTimestampMs: set.maxTimestamp,
		LogStartOffset: l.logStart, FlushDue: due,
	}, nil
}
