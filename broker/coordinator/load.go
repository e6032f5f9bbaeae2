package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The backoff between attempts to load a partition doubles from the minimum to the
// maximum.
const (
	minLoadBackoff = 100 * time.Millisecond
	maxLoadBackoff = 30 * time.Second
)

func loadTask(tp protocol.TopicPartition) failure.Task {
	return failure.Task{
		Work:     fmt.Sprintf("load %s, so the clients of that coordinator wait", tp),
		Step:     "move the leadership to another replica, or repair the log (docs/operate/runbook.md#damaged-records)",
		Patience: 10 * time.Second,
	}
}

// takeOver loads the partition, retrying until that succeeds, and activates the
// shard. It returns false if ctx ends first.
func (s *shard) takeOver(ctx context.Context) bool {
	begin := time.Now()
	loading, loaded := context.WithCancel(ctx)
	defer loaded()
	s.tasks.Go(func() { s.confirmWhileLoading(loading) })
	task := loadTask(protocol.TopicPartition{Topic: s.cfg.Topic, Partition: s.partition})
	defer s.cfg.Tasks.Report(task, nil)
	for backoff := wait.NewBackoff(minLoadBackoff, maxLoadBackoff); ; {
		records, err := s.load(ctx)
		if err == nil {
			s.activate(ctx, records, time.Since(begin))
			return true
		}
		s.releaseMachine()
		s.cfg.Tasks.Report(task, err)
		if !backoff.Sleep(ctx) {
			return false // a leader change also fails a load, and is not an error
		}
		s.log.Error().Err(err).Msg("failed to load the coordinator partition; retrying, and its clients wait until then")
	}
}

func (s *shard) activate(ctx context.Context, records int, took time.Duration) {
	s.follow(ctx, s.machine.Loaded(time.Now()))
	s.mu.Lock()
	if s.phase == loading {
		s.phase = active
	}
	s.mu.Unlock()
	if s.cfg.Loaded != nil {
		s.cfg.Loaded(took)
	}
	level := zerolog.InfoLevel
	if records == 0 {
		level = zerolog.DebugLevel
	}
	s.log.WithLevel(level).Int("records", records).Dur("took", took).Msg("loaded the coordinator partition")
}

// releaseMachine discards the machine, if there is one.
func (s *shard) releaseMachine() {
	if m, ok := s.machine.(Releaser); ok {
		m.Release()
	}
	s.machine = nil
}

// load replays the partition into a new machine, up to the current log end offset. Unless the machine is a
// CommitTracker, it replays the records as they become committed. It returns the number of records.
func (s *shard) load(ctx context.Context) (int, error) {
	found, ok := s.cfg.Partition(s.topicID, s.partition)
	if !ok {
		return 0, errors.New("the partition has no online replica on this broker")
	}
	s.replica, s.machine = found, s.cfg.NewMachine(s.partition)
	end, err := s.replica.ListOffset(replica.ListOffsetRequest{Timestamp: replica.LatestTimestamp, CurrentLeaderEpoch: s.epoch})
	if err != nil {
		return 0, fmt.Errorf("find the log end: %w", err)
	}
	start, err := s.replica.ListOffset(replica.ListOffsetRequest{Timestamp: replica.EarliestTimestamp, CurrentLeaderEpoch: s.epoch})
	if err != nil {
		return 0, fmt.Errorf("find the log start: %w", err)
	}
	tracker, readsUncommitted := s.machine.(CommitTracker)
	if readsUncommitted {
		tracker.TrackCommits(s.isCommitted)
		if end.Offset > start.Offset {
			s.state, s.stateNumber = s.appendedAt(end.Offset-1), s.appends.Add(1)
		}
	}
	records, canReadAll := 0, readsUncommitted
	for offset := start.Offset; offset < end.Offset && ctx.Err() == nil; {
		if !canReadAll {
			if err := s.await(ctx, offset); err != nil {
				return records, err
			}
		}
		next, n, err := s.loadFrom(offset, readsUncommitted)
		if err != nil {
			return records, fmt.Errorf("read from offset %d: %w", offset, err)
		}
		if next == offset {
			// Compaction has left a gap, which reaches the log end or an uncommitted batch.
			if canReadAll {
				break
			}
			if err := s.await(ctx, end.Offset-1); err != nil {
				return records, err
			}
			canReadAll = true
		}
		offset, records = next, records+n
	}
	return records, ctx.Err()
}

// appendedAt describes the record at an offset as if this shard had appended it.
func (s *shard) appendedAt(offset int64) (a replica.Appended) {
	a.FirstOffset, a.LastOffset, a.LeaderEpoch = offset, offset, s.epoch
	return a
}

// isCommitted is false once the shard's broker no longer leads.
func (s *shard) isCommitted(offset int64) bool {
	done, err := s.replica.Committed(s.appendedAt(offset))
	return done || isCommittedBelowMinISR(err)
}

// knowsCommits reports whether the replica still leads, so that the results of isCommitted have been right.
func (s *shard) knowsCommits() bool {
	const beforeAllRecords = -1
	return s.isCommitted(beforeAllRecords)
}

// await waits until the record at offset is committed.
func (s *shard) await(ctx context.Context, offset int64) error {
	at := s.appendedAt(offset)
	w := replica.NewWaiter(1)
	for {
		done, err := s.replica.Committed(at)
		if done || isCommittedBelowMinISR(err) {
			return nil
		}
		if err != nil {
			return err
		}
		s.replica.ParkForCommit(w, at)
		w.Wait(ctx, time.Now().Add(time.Minute))
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// loadFrom replays the batches that one read gives and returns the offset after
// them.
func (s *shard) loadFrom(offset int64, uncommitted bool) (next int64, records int, err error) {
	fetched, err := s.replica.Fetch(replica.FetchRequest{
		Offset: offset, MaxBytes: s.cfg.LoadBytes, MinOneBatch: true, Uncommitted: uncommitted,
		Replica: protocol.NoNode, CurrentLeaderEpoch: s.epoch, LastFetchedEpoch: -1,
	})
	if err != nil || fetched.Records == nil {
		return offset, 0, err
	}
	buf, err := fetched.Records.Bytes()
	if err == nil {
		err = fetched.Records.Verify() // starts the repair of any damage
	}
	fetched.Records.Release()
	if err != nil {
		return offset, 0, err
	}
	for len(buf) > 0 {
		b, rest, err := batch.Upconvert(buf)
		if err != nil {
			return offset, records, err
		}
		if err := s.replay(b, &records, offset); err != nil {
			// Skipping the batch would silently undo what it committed.
			return offset, records, fmt.Errorf("the batch at offset %d is corrupt: %w; move the leadership to another replica, "+
				"or see klamm manual docs/operate/runbook.md#damaged-records", b.BaseOffset(), err)
		}
		offset, buf = b.NextOffset(), rest
	}
	return offset, records, nil
}

// replay hands the records of a batch from an offset on to the machine.
func (s *shard) replay(b batch.Batch, records *int, from int64) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	return b.Each(func(r batch.Record) error {
		offset := b.BaseOffset() + int64(r.OffsetDelta)
		if offset < from {
			return nil
		}
		*records++
		s.machine.Replay(Record{
			Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Offset: offset, TimestampMs: r.Timestamp,
			LeaderEpoch: protocol.LeaderEpoch(b.LeaderEpoch()),
			ProducerID:  b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), Transactional: b.IsTransactional(), Control: b.IsControl(),
		})
		return nil
	})
}
