package storage

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
)

// Retention deletes a segment only when all of it has expired. On a full volume that may never
// happen, because no append pushes it out. There, the oldest segment is replaced by a copy of the
// batches that retention keeps.

const (
	// minTrimBytes is the least that is worth a copy. So is a quarter of what is copied.
	minTrimBytes = 1 << 20
	// trimMargin is what the copy leaves free. The segment's space comes back right after it.
	trimMargin = 128 << 10
	// trimPause, times the duration of an attempt, is the pause before the next one.
	trimPause = 10
)

// trimState is guarded by Log.mu.
type trimState struct {
	notBefore time.Time
	warned    bool
}

// trim is the replacement of a log's first segment by its end.
type trim struct {
	*inspection
	keep     retention
	excess   int64 // bytes above retention.bytes
	logStart int64
	// position and offset are those of the first batch that stays.
	position, offset int64
	// newestMs is the largest timestamp before them.
	newestMs int64
	// leader is set once the log start offset of a leader has risen.
	leader StartWatcher
}

// maybeTrim removes the expired batches of the first segment if the volume is full.
func (l *Log) maybeTrim(highWatermark int64) error {
	if !l.owner.Full() || l.opts.health == nil {
		return nil
	}
	l.mu.Lock()
	began, first := l.now(), l.segments[0]
	t := &trim{logStart: l.logStart, keep: l.retentionLocked(highWatermark)}
	if l.cfg.RetentionBytes >= 0 {
		t.excess = l.sizeLocked() - l.cfg.RetentionBytes
	}
	due := first.Size > minTrimBytes && len(l.damage.ranges[first]) == 0 && !began.Before(l.trim.notBefore)
	l.mu.Unlock()
	if !due {
		return nil
	}
	err := t.run(l, first.Base)
	if t.leader != nil {
		t.leader.LogStartRaised()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trim.notBefore = l.now().Add(trimPause * l.now().Sub(began))
	if isFull(err) && !l.trim.warned {
		l.log.Warn().Err(err).Str("path", l.path).Msg("no room to copy the part of the oldest segment that retention keeps; lower the retention further")
	}
	l.trim.warned = isFull(err)
	return err
}

func (t *trim) run(l *Log, base int64) (err error) {
	if t.inspection, err = l.openInspection(base); err != nil {
		return err
	}
	defer t.file.Release()
	if err := t.findStart(); err != nil {
		return l.walkFailed(err)
	}
	size := t.scan.End - t.position
	if t.position < max(minTrimBytes, size/4) {
		return nil
	}
	if total, free, err := l.owner.Space(); err != nil {
		return err
	} else if total > 0 && size > 0 && size+trimMargin > free {
		return fmt.Errorf("copy %d bytes with %d free: %w", size, free, syscall.ENOSPC)
	}
	if err := t.closeSegment(); err != nil {
		return err
	}
	if t.position == t.scan.End {
		return t.expireBelow(t.scan.To)
	}
	return t.replace()
}

// expireBelow raises the log start offset, unless the log has changed since the scan.
func (t *trim) expireBelow(offset int64) error {
	l := t.log
	l.mu.Lock()
	current, leader := t.currentLocked(), l.start.leader
	if current {
		l.expireBelowLocked(offset, t.newestMs)
	}
	l.mu.Unlock()
	if !current {
		return errChanged
	}
	t.leader = leader
	return nil
}

// findStart finds the first batch that retention keeps.
func (t *trim) findStart() error {
	buf := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(buf)
	walk := segment.Scanner{File: t.file, Dir: t.log.Path(), Base: t.scan.Base, End: t.scan.End, Buffer: buf[:0]}
	seen := segment.Segment{Base: t.scan.Base, Next: t.scan.Base}
	for t.offset = seen.Next; ; t.position, t.offset = walk.Position, seen.Next {
		b, err := walk.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = seen.CheckOffsets(b, &walk, t.scan.To)
		}
		if err != nil {
			return err
		}
		seen.Next = b.NextOffset()
		old := b.MaxTimestamp() > segment.NoTimestamp && tooOld(b.MaxTimestamp(), t.keep.NowMs, t.keep.Ms)
		isRetained := !old && walk.Position > t.excess && seen.Next > t.logStart
		// Retention never removes a record that is not committed yet.
		if isRetained || seen.Next > t.keep.HighWatermark {
			return nil
		}
		t.newestMs = max(t.newestMs, b.MaxTimestamp())
	}
}

// replace copies the batches that stay, and installs the copy.
func (t *trim) replace() error {
	l := t.log
	producers, err := l.restoreProducers(t.offset, t.offset)
	if err != nil {
		return l.walkFailed(err)
	}
	aborted, err := l.abortedBetween(t.offset, t.scan.To)
	if err != nil {
		return err
	}
	out, err := t.createScratch(".trimmed")
	if err != nil {
		return err
	}
	defer out.remove()
	out.size = t.scan.End - t.position
	if _, err := io.Copy(io.NewOffsetWriter(out.file, 0), io.NewSectionReader(t.file, t.position, out.size)); err != nil {
		return l.writeFailed(err)
	}
	fresh, left, err := t.index(out, t.offset)
	if err != nil {
		return l.writeFailed(err)
	}
	if len(left.ranges) > 0 && !left.ranges[0].Suspected {
		return t.inspection.run() // lists the damage
	}
	fresh.Aborted = slices.DeleteFunc(aborted, func(a producer.AbortedTxn) bool { return a.LastOffset >= t.scan.To })
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := t.saveRecoveryPoint(); err != nil && !isFull(err) {
		return err
	}
	if err := t.expireBelow(fresh.Base); err != nil {
		return err
	}
	if err := l.saveDroppedEpochs(); err != nil {
		return err
	}
	return l.withSavedStart(func() error {
		if err := t.install(out, fresh, producer.AppendSnapshot(nil, producers.State)); err != nil {
			return err
		}
		return l.seal(fresh)
	})
}

// install gives the copy the old segment's name and then its own, so that a crash never finds
// two segments that overlap, or neither. The caller holds syncing.
func (t *trim) install(out *scratch, fresh *segment.Segment, producers []byte) error {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if !t.currentLocked() || l.segments[0] != t.segment {
		return errChanged
	}
	old := l.file(t.scan.Base, segment.LogSuffix)
	t.segment.Close()
	err := segment.RemoveIndexFiles(l.fs, l.path, t.scan.Base)
	if err == nil {
		err = l.fs.Rename(filepath.Join(l.path, out.name), old)
	}
	if err == nil {
		err = l.fs.Rename(old, l.file(fresh.Base, segment.LogSuffix))
	}
	if err == nil {
		err = durable.Remove(l.fs, l.file(t.scan.Base, segment.SnapshotSuffix))
	}
	if err != nil {
		return l.failLocked(fmt.Errorf("install trimmed segment %d of %s: %w", fresh.Base, l.path, err))
	}
	l.segments[0] = fresh
	l.snapshots = append(l.snapshots, snapshot{fresh.Base, producers})
	l.compaction.truncations++ // a running pass has planned with the old segment
	l.swaps.Add(1)
	l.opts.FlushSoon(l)
	l.log.Info().Str("path", l.path).Int64("bytes", t.position).Int64("log_start_offset", l.logStart).
		Msg("retention removed the beginning of a segment, because the volume is full")
	return nil
}
