package storage

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// Run does what the logs need done in the background until ctx ends: it syncs
// closed segments and logs that are due by flush.ms, writes the checkpoints, forgets silent producers, removes
// deleted logs and what retention does not keep. highWatermarks is asked for
// what to checkpoint, and for what retention may look at; nil: nothing. It never
// fails: what fails takes its directory offline.
func (s *Store) Run(ctx context.Context, highWatermarks func() iter.Seq2[protocol.TopicPartition, int64]) error {
	var group sync.WaitGroup
	defer group.Wait()
	if highWatermarks != nil {
		// On its own: removing large files must not hold up the checkpoints.
		group.Go(func() { s.runRetention(ctx, highWatermarks) })
	}
	group.Go(func() { s.runFlushers(ctx) })
	group.Go(func() { s.runDeletions(ctx) })
	group.Go(func() { s.runSpace(ctx) })
	group.Go(func() { s.runEvictions(ctx) })
	group.Go(func() { s.health.run(ctx) })
	for _, d := range s.dirs {
		group.Go(func() { d.resumes.run(ctx) })
	}
	if s.cfg.ScrubInterval > 0 && s.cfg.ScrubBytesPerSecond > 0 {
		for _, d := range s.dirs {
			group.Go(func() { s.runScrub(ctx, d) })
		}
	}
	recovery := newTicker(s.cfg.RecoveryPointInterval)
	defer recovery.Stop()
	starts := newTicker(s.cfg.LogStartInterval)
	defer starts.Stop()
	watermarks := newTicker(s.cfg.HighWatermarkInterval)
	defer watermarks.Stop()
	expire := newTicker(s.cfg.ExpireInterval)
	defer expire.Stop()
	loaded, crowded := s.cfg.Now(), time.NewTimer(0)
	defer crowded.Stop()
	var namesDue <-chan time.Time
	var namesDeadline time.Time // zero unless namesDue is pending
	skip := 0                   // ticks of watermarks
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-recovery.C:
			s.eachDir(s.checkpointRecoveryPoints)
		case <-s.logsChanged:
			settleTime := s.settleTime()
			if namesDeadline.IsZero() {
				namesDeadline = time.Now().Add(maxSettleTimes * settleTime)
			}
			namesDue = time.After(min(settleTime, time.Until(namesDeadline)))
		case <-namesDue:
			namesDeadline = time.Time{}
			s.eachDir(s.checkpointNames)
		case <-starts.C:
			s.eachDir(s.checkpointLogStarts)
		case <-watermarks.C:
			s.eachDir(s.checkpointResumePoints)
			if skip--; highWatermarks != nil && skip < 0 {
				skip = s.checkpointHighWatermarks(highWatermarks())
			}
		case <-crowded.C:
			crowded.Reset(s.expireIdleProducers(loaded))
		case <-expire.C:
			for _, l := range s.everyLog() {
				l.ExpireProducers(s.cfg.Now())
			}
		}
	}
}

func (s *Store) runRetention(ctx context.Context, highWatermarks func() iter.Seq2[protocol.TopicPartition, int64]) {
	passes := newTicker(cmp.Or(s.cfg.InitialTaskDelay, s.cfg.RetentionInterval))
	defer passes.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-passes.C:
			passes.Stop()
			if s.cfg.RetentionInterval > 0 {
				passes.Reset(s.cfg.RetentionInterval)
			}
		case <-s.retainNow:
		}
		s.retain(ctx, highWatermarks())
	}
}

// newTicker returns a ticker; one that never ticks for no interval.
func newTicker(every time.Duration) *time.Ticker {
	if every <= 0 {
		t := time.NewTicker(time.Hour)
		t.Stop()
		return t
	}
	return time.NewTicker(every)
}

func (s *Store) signal() {
	wait.Signal(s.wake)
}

// eachDir does something for every directory in service. What fails takes its
// directory offline.
func (s *Store) eachDir(do func(*Dir) error) {
	for _, d := range s.dirs {
		if d.Err() != nil {
			continue
		}
		// Of a full volume watch tells.
		if err := do(d); err != nil && d.Err() != nil {
			s.log.Error().Err(err).Str("path", d.path).Msg("log directory has failed and is offline")
		}
	}
}

// checkpointRecoveryPoints writes the recovery points of a directory's logs. It collects and writes
// them under one lock, so a recovery point that is lowered meanwhile is either seen or written later.
func (s *Store) checkpointRecoveryPoints(d *Dir) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	offsets := s.offsetsOfUnopened(d, d.recoveryPoints)
	for tp, l := range s.everyLog() {
		if l.owner == d {
			offsets[tp] = l.FlushedTo()
		}
	}
	return d.saveLocked(checkpoint.RecoveryPointFile, &d.recoveryPoints, offsets)
}

// checkpointLogStarts writes the log start offsets. klamm's copy comes first, because a start
// ignores an offset in Kafka's file that is above it.
func (s *Store) checkpointLogStarts(d *Dir) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	decided, named := s.offsetsOfUnopened(d, d.decidedStarts), s.offsetsOfUnopened(d, d.logStarts)
	if d.decidedStarts == nil { // nothing contradicts the checkpoint for the logs that are not open
		for tp, offset := range named {
			decided[tp] = int64(newRecordedStart(offset, false))
		}
	}
	for tp, l := range s.everyLog() {
		if l.owner != d {
			continue
		}
		starts := l.startsToSave()
		if starts.decided != 0 {
			decided[tp] = int64(starts.decided)
		}
		if starts.checkpoint > 0 {
			named[tp] = starts.checkpoint
		}
	}
	if err := d.saveLocked(sidefile.LogStarts.Name, &d.decidedStarts, decided); err != nil {
		return err
	}
	return d.saveLocked(checkpoint.LogStartOffsetFile, &d.logStarts, named)
}

// createDecidedStarts writes klamm's copy of the log start offsets if a directory has none.
func (s *Store) createDecidedStarts(d *Dir) error {
	d.checkpoint.Lock()
	exists := d.decidedStarts != nil
	d.checkpoint.Unlock()
	if exists {
		return nil
	}
	return s.checkpointLogStarts(d)
}

// saveLogStart makes sure that the checkpoints have the start of a log, along with those of all
// others, so that concurrent callers share one write.
func (s *Store) saveLogStart(d *Dir, tp protocol.TopicPartition, starts logStarts) error {
	d.checkpoint.Lock()
	named, decided := d.logStarts[tp], recordedStart(d.decidedStarts[tp])
	d.checkpoint.Unlock()
	needsNoEntry := starts.checkpoint == 0 && named <= decided.offset()
	if decided == starts.decided && (named == starts.checkpoint || needsNoEntry) {
		return d.Err()
	}
	return s.checkpointLogStarts(d)
}

// maxSettleTimes limits how long a stream of creations and deletions can postpone checkpointNames.
const maxSettleTimes = 10

// settleTime is how long no log must be created or removed before checkpointNames runs. A checkpoint
// would hold up the creation of further logs, and its cost grows with their number.
func (s *Store) settleTime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return saturate.Duration(1+len(s.logs)/idleLogsPerTick, 50*time.Millisecond)
}

// checkpointNames makes the checkpoints name exactly the logs that a directory has. After a crash, they are
// the only evidence that a missing log has existed.
func (s *Store) checkpointNames(d *Dir) error {
	if err := s.checkpointRecoveryPoints(d); err != nil {
		return err
	}
	s.creating.Lock()
	defer s.creating.Unlock()
	return s.forgetRemovedLogs(d)
}

// forget takes a removed log out of the checkpoints before a new log gets its name. The new log would
// otherwise inherit its offsets.
func (s *Store) forget(d *Dir, tp protocol.TopicPartition) error {
	if !d.remembers(tp) {
		return nil
	}
	return s.forgetRemovedLogs(d)
}

// forgetRemovedLogs takes all logs that a directory no longer has out of its checkpoints. The caller holds s.creating.
func (s *Store) forgetRemovedLogs(d *Dir) error {
	s.mu.Lock()
	logs, futures := maps.Clone(s.logs), maps.Clone(s.futures)
	s.mu.Unlock()
	unopened := s.unopenedIn(d)
	return d.forget(func(tp protocol.TopicPartition) bool {
		isHere := func(l *Log) bool { return l != nil && l.owner == d }
		return !slices.Contains(unopened, tp) && !isHere(logs[tp]) && !isHere(futures[tp])
	})
}

// idleLogsPerTick is how many unchanged high watermarks are worth one tick of their checkpoint.
const idleLogsPerTick = 5000

// checkpointHighWatermarks writes the checkpoints, and returns how many ticks the next one
// can skip. That bounds the CPU time of an idle broker with many partitions. An older
// checkpoint only makes the high watermarks start lower after a crash.
func (s *Store) checkpointHighWatermarks(offsets iter.Seq2[protocol.TopicPartition, int64]) (skip int) {
	all := collect(offsets)
	sorted, changed := byDir(s, all), false
	s.eachDir(func(d *Dir) error {
		isSaved := d.hasHighWatermarks(sorted[d])
		changed = changed || !isSaved
		if isSaved && s.cfg.SkipIdleWrites {
			return nil
		}
		return d.saveHighWatermarks(sorted[d])
	})
	if changed {
		return 0
	}
	return len(all) / idleLogsPerTick
}

// runDeletions removes deleted logs when they are due, until ctx ends.
func (s *Store) runDeletions(ctx context.Context) {
	for ctx.Err() == nil {
		s.removeDeleted()
		wait.ReceiveWithin(ctx, s.wake, s.untilRemoval())
	}
}

// untilRemoval is the time until a deleted log is due; long where there is none.
func (s *Store) untilRemoval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := time.Hour
	for _, d := range s.deleted {
		wait = min(wait, max(d.due().Sub(s.cfg.Now()), 0))
	}
	return wait
}

// movedLogGrace is how long the source of a move stays open for its readers while space is short.
const movedLogGrace = 2 * time.Second

// due returns when a directory is removed, which is early while space is short.
func (d deletion) due() time.Time {
	switch {
	case !d.dir.tight():
		return d.at
	case d.log == nil:
		return d.since
	}
	return d.since.Add(min(movedLogGrace, d.at.Sub(d.since)))
}

// removeDeleted removes the deleted logs that are due.
func (s *Store) removeDeleted() {
	now := s.cfg.Now()
	var due []deletion
	s.mu.Lock()
	s.deleted = slices.DeleteFunc(s.deleted, func(d deletion) bool {
		if d.due().After(now) {
			return false
		}
		due = append(due, d)
		return true
	})
	s.mu.Unlock()
	for _, d := range due {
		d.close()
		if d.dir.Err() != nil {
			continue
		}
		if err := s.fs.RemoveAll(d.path); err != nil {
			d.dir.Fail(err)
			s.log.Error().Err(err).Str("path", d.path).Msg("deleted log cannot be removed, its directory is offline")
			continue
		}
		s.log.Info().Str("path", d.path).Msg("deleted log removed")
	}
}
