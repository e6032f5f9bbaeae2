package storage

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// Retained is what one pass of retention did to a log.
type Retained struct {
	// Rolled: the active segment was closed, since it was old.
	Rolled bool
	// Segments is how many segments went, Start the log start afterwards.
	Segments int
	Start    int64
	// Bytes is what they took in the log, indexes not counted.
	Bytes int64
}

// Retain lets go of what the settings do not keep: closed segments whose
// records are all older than RetentionMs, the oldest ones for as long as
// RetentionBytes stay without them, and those below the log start. Nothing at
// or above the high watermark goes. An active segment whose records are all too
// old is closed and goes too; by size it never does.
//
// The active segment is also closed when it has been open for SegmentMs, so
// that the records of a topic that has become quiet can go one day. On a full
// volume, the expired beginning of a segment goes too (trim.go).
//
// A follower's log removes only what lies below its log start offset, unless its volume is short
// of space (decided_start.go).
func (l *Log) Retain(highWatermark int64) (Retained, error) {
	r, err := l.raiseStart(highWatermark)
	if err != nil {
		return r.Retained, err
	}
	return l.removeExpired(r.Retained, highWatermark)
}

// expiry is the result of the first half of Retain.
type expiry struct {
	Retained
	// future is the oldest segment that stays, if its timestamp is in the future.
	future *FutureTimestamp
}

// raiseStart is the first half of Retain. It removes no file.
func (l *Log) raiseStart(highWatermark int64) (expiry, error) {
	if err := l.confirmExtendedClaim(); err != nil {
		return expiry{}, err
	}
	l.mu.Lock()
	keep, before, leader := l.retentionLocked(highWatermark), l.decidedStartLocked(), l.start.leader
	l.mu.Unlock()
	if keep.Ms >= 0 {
		if err := l.confirmAges(0, keep.NowMs-keep.Ms); err != nil {
			return expiry{}, err
		}
	}
	r, err := l.expire(highWatermark)
	if err != nil {
		return r, err
	}
	err = l.maybeSettleStart()
	if leader != nil && l.LogStartOffset() > before {
		leader.LogStartRaised()
	}
	return r, err
}

// retentionLocked returns what this replica's own retention keeps.
func (l *Log) retentionLocked(highWatermark int64) retention {
	// After a restart, a tiered log would take the records that it has dropped for remote ones, and never fetch them again.
	mayDrop := l.shortOfSpace() && !l.tieredLocked()
	if l.start.follows && !mayDrop {
		return retention{Ms: -1, Bytes: -1, HighWatermark: highWatermark}
	}
	return retention{NowMs: l.ageTime().UnixMilli(), Ms: l.retentionMsLocked(), Bytes: l.cfg.RetentionBytes, HighWatermark: highWatermark}
}

// removeExpired is the second half of Retain.
func (l *Log) removeExpired(r Retained, highWatermark int64) (Retained, error) {
	err := l.settleTieredStart()
	if err != nil {
		return r, err
	}
	l.mu.Lock()
	before := l.sizeLocked()
	l.mu.Unlock()
	r.Segments, err = l.DeleteSegmentsBelowStart()
	if err == nil && r.Segments == 0 {
		err = l.maybeTrim(highWatermark)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Start, r.Bytes = l.logStart, max(before-l.sizeLocked(), 0)
	return r, err
}

// expire moves the log start behind the segments that are not kept.
func (l *Log) expire(highWatermark int64) (expiry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var r expiry
	if err := l.usableLocked(); err != nil || l.cutting {
		return r, err
	}
	l.producers.PruneEnded(highWatermark)
	now, keep := l.now(), l.retentionLocked(highWatermark)
	aged, err := l.agesLocked(keep)
	if err != nil {
		return r, err
	}
	n := expired(aged, keep)
	if n < len(aged) && !aged[n].Active {
		r.future = l.FutureTimestamp(aged[n].NewestMs, aged[n].End)
	}
	active := l.activeLocked()
	size, age := l.rollAtLocked()
	// The leader has deleted all records of the active segment.
	obsolete := l.start.follows && active.Size > 0 && l.logStart >= l.leo
	isTooLarge := active.Size > size && l.owner.tight()
	isTooOld := now.Sub(active.Created).Milliseconds() > age
	isDue := active.Size > 0 && (isTooLarge || isTooOld)
	if n == len(l.segments) || obsolete || isDue {
		err := l.rollLocked(appendSet{first: l.leo, next: l.leo})
		if err != nil && !isFull(err) {
			return r, err
		}
		// Without room for a new segment, the closed ones can still go.
		r.Rolled, n = err == nil, min(n, len(l.segments)-1)
	}
	if n > 0 {
		newest := slices.MaxFunc(aged[:n], func(a, b agedSegment) int { return cmp.Compare(a.NewestMs, b.NewestMs) })
		l.expireBelowLocked(l.segments[n].Base, newest.NewestMs)
	}
	return r, nil
}

// agedSegment is what retention looks at.
type agedSegment struct {
	End    int64 // offset behind the segment
	Size   int64
	Active bool
	// NewestMs is the largest timestamp of its records; where none has one, the
	// time when the file was last written.
	NewestMs int64
}

// agesLocked describes the segments, the oldest first. It stops behind the
// first that is too young, since the age of those behind it does not matter;
// the rest have the newest time there is.
func (l *Log) agesLocked(keep retention) ([]agedSegment, error) {
	aged := make([]agedSegment, len(l.segments))
	old := keep.Ms >= 0
	for i, s := range l.segments {
		a := agedSegment{End: l.endLocked(i), Size: s.Size, Active: i == len(l.segments)-1, NewestMs: unknownAge}
		if old && !(a.Active && a.Size == 0) { // that one stays, and its age would be a look at the disk
			newest, err := l.retentionAgeLocked(i)
			if err != nil {
				return nil, err
			}
			a.NewestMs = newest
			old = tooOld(newest, keep.NowMs, keep.Ms)
		}
		aged[i] = a
	}
	return aged, nil
}

// retentionAgeLocked returns the timestamp from which the age of segment i counts. A segment that has
// lost all batches has none, and its file is new. So it expires once both the file and the records of
// the next segment are old.
func (l *Log) retentionAgeLocked(i int) (int64, error) {
	s := l.segments[i]
	if s.Size > 0 || len(l.damage.ranges[s]) == 0 || i == len(l.segments)-1 {
		return l.newestLocked(s)
	}
	for i < len(l.segments)-1 && l.segments[i].Size == 0 {
		i++
	}
	info, err := l.fs.Stat(l.file(l.segments[i].Base, segment.LogSuffix))
	if err != nil {
		return unknownAge, nil // the cleaner may be replacing it; its own turn reports any other error
	}
	newest, _ := l.newestInMemoryLocked(l.segments[i])
	return max(newest, info.Modified.UnixMilli()), nil
}

// retention is what is to be kept.
type retention struct {
	NowMs         int64
	Ms            int64 // −1: records of any age
	Bytes         int64 // −1: any size
	HighWatermark int64
}

func tooOld(newestMs, nowMs, keepMs int64) bool { return keepMs >= 0 && nowMs-newestMs > keepMs }

// expired returns how many segments, from the oldest on, are not kept. It stops
// at the first that is: a log has no holes.
func expired(segments []agedSegment, keep retention) int {
	size := int64(0)
	for _, s := range segments {
		size += s.Size
	}
	for i, s := range segments {
		if (s.Active && s.Size == 0) || s.End > keep.HighWatermark {
			return i
		}
		tooMuch := keep.Bytes >= 0 && size-s.Size >= keep.Bytes
		if !tooMuch && !tooOld(s.NewestMs, keep.NowMs, keep.Ms) {
			return i
		}
		size -= s.Size
	}
	return len(segments)
}

// retain makes a pass of retention over the logs that have a high watermark. It raises all log start
// offsets before it removes files, so that one checkpoint saves them.
func (s *Store) retain(ctx context.Context, highWatermarks iter.Seq2[protocol.TopicPartition, int64]) {
	type raised struct {
		tp            protocol.TopicPartition
		log           *Log
		highWatermark int64
	}
	// After an error, a log was deleted meanwhile, or its directory is offline, which was logged.
	var all []raised
	var future []FutureTimestamp
	for tp, highWatermark := range highWatermarks {
		if ctx.Err() != nil {
			return
		}
		l, ok := s.Get(tp)
		if !ok {
			continue
		}
		l.resumeCut()
		r, err := l.raiseStart(highWatermark)
		if err == nil {
			all = append(all, raised{tp, l, highWatermark})
		}
		if r.future != nil {
			future = append(future, *r.future)
		}
	}
	s.futureTimestamps.Store(&future)
	for _, one := range all {
		if ctx.Err() != nil {
			return
		}
		if r, err := one.log.removeExpired(Retained{}, one.highWatermark); err == nil && r.Segments > 0 {
			s.log.Info().Str("topic", one.tp.Topic).Int32("partition", one.tp.Partition).Int("segments", r.Segments).
				Int64("bytes", r.Bytes).Int64("log_start_offset", r.Start).Msg("retention removed segments")
		}
	}
}
