package storage

import (
	"fmt"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// The only replica of a partition may begin after first segments that are missing. Nobody has asked to
// delete their records, so the log takes the segments back if a later start finds them. That ends when
// retention or DeleteRecords raises the log start offset further.

// skippedRange is the content of sidefile.SkippedStart. to is exclusive.
type skippedRange struct{ from, to int64 }

const skippedFormat = "%d %d\n"

// MarkSkipped durably records that the log start offset is about to pass offsets only because they are
// missing; to is exclusive.
func (l *Log) MarkSkipped(from, to int64) error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	earlier := l.start.skipped
	l.mu.Unlock()
	if from <= earlier.to {
		from = min(from, earlier.from)
	}
	return l.saveSkipped(skippedRange{from, to})
}

// Skipped returns the offsets that the log has last skipped because they were missing; to is exclusive.
func (l *Log) Skipped() (from, to int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start.skipped.from, l.start.skipped.to
}

// saveSkipped replaces sidefile.SkippedStart, or removes it for an empty range. The caller holds syncing.
func (l *Log) saveSkipped(skipped skippedRange) (err error) {
	if skipped.from < skipped.to {
		err = sidefile.SkippedStart.Replace(l.fs, l.Path(), fmt.Appendf(nil, skippedFormat, skipped.from, skipped.to))
	} else {
		err = sidefile.SkippedStart.Remove(l.fs, l.Path())
	}
	if err != nil {
		return fmt.Errorf("save the skipped offsets of %s: %w", l.Path(), err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start.skipped = skipped
	return nil
}

// loadSkippedLocked reads sidefile.SkippedStart. It returns the given log start offset, or an earlier
// one if skipped segments are back.
func (l *Log) loadSkippedLocked(entries []vfs.Entry, start int64) (int64, error) {
	if !sidefile.SkippedStart.IsAmong(entries) || l.HasOffloaded() {
		return start, nil
	}
	data, err := sidefile.SkippedStart.Read(l.fs, l.path)
	if err != nil {
		return 0, err
	}
	var skipped skippedRange
	if _, err := fmt.Sscanf(string(data), skippedFormat, &skipped.from, &skipped.to); err != nil {
		l.log.Warn().Err(err).Str("path", sidefile.SkippedStart.Path(l.path)).Msg("ignoring an unreadable range of skipped offsets")
		return start, nil
	}
	l.start.skipped = skipped
	returned := len(l.segments) > 1 && l.segments[0].Size > 0 && l.segments[1].Base <= start
	if !returned || start <= skipped.from || start > skipped.to {
		return start, nil
	}
	start = max(skipped.from, l.segments[0].Base)
	l.log.Info().Str("path", l.path).Int64("log_start_offset", start).Msg("missing first segments are back; the log begins with them again")
	return start, nil
}

// maybeShrinkSkipped removes the offsets that are back from the skipped range, so that a start does not
// undo their later deletion. A leader calls it before it can decide on one.
func (l *Log) maybeShrinkSkipped() error {
	l.mu.Lock()
	skipped, start := l.start.skipped, l.decidedStartLocked()
	l.mu.Unlock()
	if start >= skipped.to {
		return nil
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.writeEpochs(); err != nil {
		return err
	}
	if err := l.SaveLogStart(); err != nil {
		return err
	}
	return l.saveSkipped(skippedRange{skipped.from, start})
}
