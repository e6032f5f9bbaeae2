package storage

import (
	"fmt"
	"math"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// AppendOptions say who appends.
type AppendOptions struct {
	// Coordinator: the batches come from a coordinator on this broker, whose
	// records have no sequences and which may write end markers.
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
	// AfterRefusal says that the producer's previous batch was refused, and will be retried. Unless the
	// log has that batch, it refuses this one with a retriable error. Storing it would make librdkafka
	// report both as delivered. Reporting a sequence gap would make it resend stored batches in a new epoch.
	AfterRefusal bool
}

// AppendResult says what an append has done.
type AppendResult struct {
	// FirstOffset and LastOffset are those of the records; of the earlier append
	// where this one was a duplicate.
	FirstOffset, LastOffset int64
	// MaxTimestampMs is the largest timestamp of the batches.
	MaxTimestampMs int64
	LogStartOffset int64
	// Duplicate: an idempotent producer has sent this batch before. Nothing was
	// appended.
	Duplicate bool
	// FlushDue: so much is unsynced that the caller must Flush up to
	// LastOffset+1 before it answers, or counts the records as replicated.
	FlushDue bool
}

// AppendAsLeader appends batches and gives them their offsets and the leader
// epoch, in place: both lie outside of the CRC. The batches have been
// validated, CRC and record framing included; batches is not kept. Everything
// goes into one segment and is written at once.
//
// It fails with what an idempotent producer is answered:
// protocol.ErrInvalidProducerEpoch, ErrOutOfOrderSequenceNumber,
// ErrInvalidTxnState, ErrTransactionCoordinatorFenced, or ErrNotEnoughReplicas
// if the batch may have overtaken another and must be sent again; with
// ErrRecordListTooLarge where the batches are larger than a segment, and with
// ErrKafkaStorageError when the disk has failed, now or before, or is full.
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

// appendableLocked returns nil for a log that can be appended to. Only a
// replica that is being made a follower truncates, so a late append of its
// leader's time is answered as such.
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

// writeLocked writes batches whose headers are final and whose producers are
// pending, and makes all of it true.
func (l *Log) writeLocked(batches []byte, set appendSet) (AppendResult, error) {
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
		// What is there may be half a batch. A disk that is only full lets go of it
		// and goes on; otherwise the log is offline, and its file at least ends
		// where it should.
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
