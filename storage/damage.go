package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

// Damage stays in its file, and the log keeps its end offset and its other records. Whoever
// meets damage has the segment inspected (inspect.go), which lists the damaged ranges. Reads
// of those fail, and the cleaner skips the log, until they are replaced (repair.go).

// damageState is guarded by Log.mu.
type damageState struct {
	ranges map[*segment.Segment][]damage.Range // in file order; never modified in place
	saved  []damage.Range                      // the content of sidefile.Damage
	ends   suspectedEnds
	// requested are the base offsets of the segments to inspect, inspected those that were.
	requested, inspected map[int64]bool
	// transactional is set if a damaged range may hide a transaction marker.
	transactional bool
	// hasLostAborts stands in for sidefile.LostAborts, which a full volume may refuse.
	hasLostAborts bool
	// resumedAborts is set during a recovery that does not use the resume point; see saveResumedAbortsLocked.
	resumedAborts *[]producer.AbortedTxn
	// verifyBelow is the offset below which reads verify their batches.
	verifyBelow int64
	truncations int
	// orphans are the base offsets of index files whose segment was found missing at the start.
	orphans      []int64
	repairFailed bool // the last Repair had sources, and failed
	onlyReplica  bool // see SetOnlyReplica
	loaded       bool // OpenLog has returned
	// resumedAt is the resume point whose segment recovery has not read whole, or 0.
	resumedAt int64
	// replayedFrom and replayedTo enclose the offsets whose producer state was read back from
	// the disk. Damage elsewhere has not affected it.
	replayedFrom, replayedTo int64
	// outdated are the base offsets of the repaired segments that the producer state has yet to be derived from.
	outdated []int64
}

func (d *damageState) noteReplay(from, to int64) {
	if d.replayedFrom >= d.replayedTo {
		d.replayedFrom, d.replayedTo = from, to
	} else if from < to {
		d.replayedFrom, d.replayedTo = min(d.replayedFrom, from), max(d.replayedTo, to)
	}
}

// DamagedRange is a range of offsets that cannot be read.
type DamagedRange struct {
	From, To int64 // To is exclusive
	// Suspected is set if the cause may be harmless. A Repair settles that.
	Suspected bool
}

// Damage returns the damaged ranges in offset order.
func (l *Log) Damage() (ranges []DamagedRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ranges = l.doubtfulRangeLocked()
	for _, r := range l.damageLocked() {
		ranges = append(ranges, DamagedRange{r.From, r.To, r.Suspected})
	}
	return ranges
}

// damageLocked returns all ranges, and forgets those of segments that are gone.
func (l *Log) damageLocked() (ranges []damage.Range) {
	maps.DeleteFunc(l.damage.ranges, func(s *segment.Segment, ranges []damage.Range) bool {
		return len(ranges) == 0 || !l.hasSegmentLocked(s)
	})
	if len(l.damage.ranges) == 0 {
		l.damage.transactional = false
		return nil
	}
	for _, s := range l.segments {
		ranges = append(ranges, l.damage.ranges[s]...)
	}
	return ranges
}

// isDamaged reports whether the segment that holds an offset is known to be damaged.
func (l *Log) isDamaged(offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.segmentIndexLocked(offset)
	if i < 0 {
		return false
	}
	s := l.segments[i]
	// Nothing inspects a log outside a Store. There, the request for a rescan is the only record of damage that a read has found.
	awaitsRescan := l.opts.Resume && l.damage.requested[s.Base]
	return len(l.damage.ranges[s]) > 0 || awaitsRescan
}

func (l *Log) hasSegmentLocked(s *segment.Segment) bool {
	i := l.segmentIndexLocked(s.Base)
	return i >= 0 && l.segments[i] == s
}

// damageErrLocked returns the error of the first damaged range, or nil.
func (l *Log) damageErrLocked() error {
	if ranges := l.damageLocked(); len(ranges) > 0 {
		return l.rangeErrLocked(ranges[0])
	}
	return nil
}

// CheckTransactions returns an error while damage may hide a transaction marker. Which
// records are committed is unknown then.
func (l *Log) CheckTransactions() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.damage.transactional {
		return nil
	}
	return l.damageErrLocked()
}

func (l *Log) rangeErrLocked(r damage.Range) error {
	if r.Suspected {
		return fmt.Errorf("%s: offsets %d to %d are being checked: %s: %w", l.path, r.From, r.To-1, r.Reason, protocol.ErrKafkaStorageError)
	}
	return fmt.Errorf("%s: offsets %d to %d are damaged: %s: %w", l.path, r.From, r.To-1, r.Reason, protocol.ErrCorruptMessage)
}

// setDamageLocked replaces what is known of a segment.
func (l *Log) setDamageLocked(s *segment.Segment, f findings) {
	f.ranges = l.maybeDismissSuspectedLocked(f.ranges)
	before := l.damage.ranges[s]
	if slices.Equal(before, f.ranges) {
		return
	}
	if len(l.damage.saved)+len(l.damageLocked()) == 0 {
		// A leftover was meant for other damage. If this fails, so do the writes of a repair.
		_ = sidefile.DiscardDamage.RemoveUnsynced(l.fs, l.path)
	}
	for _, r := range f.ranges {
		// The end of tiering has released such records on purpose, and moveStartBack reports them.
		released := r.Start == r.End && r.To <= l.start.releasedTo
		if !r.Suspected && !released && !slices.ContainsFunc(before, func(old damage.Range) bool { return old.From == r.From }) {
			l.log.Error().Str("path", l.file(s.Base, segment.LogSuffix)).Int64("position", r.Start).Int64("from", r.From).Int64("to", r.To).
				Str("reason", r.Reason).Msg("log is damaged; these offsets cannot be read until they are fetched from another replica")
		}
	}
	put(&l.damage.ranges, s, f.ranges)
	l.damage.transactional = l.damage.transactional || (f.transactional && len(f.ranges) > 0)
	l.opts.health.add(l)
}

func (l *Log) warnUnconfirmedLocked(r damage.Range, cause error) {
	l.log.Warn().Err(cause).Str("path", l.path).Int64("from", r.From).Int64("to", r.To).Str("reason", r.Reason).
		Msg("log may be damaged, but no other replica confirms it")
}

// put adds to a map that most logs never need.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

// skipDamageLocked returns a function that moves a position out of a segment's damaged bytes.
func (l *Log) skipDamageLocked(s *segment.Segment) func(position int64) int64 {
	ranges := l.damage.ranges[s]
	return func(position int64) int64 {
		for _, r := range ranges {
			if !r.Suspected && r.Start <= position && position < r.End {
				position = r.End
			}
		}
		return position
	}
}

// readDamageFile is called before the segments are loaded.
func (l *Log) readDamageFile(entries []vfs.Entry) (err error) {
	if l.damage.saved, err = l.readRanges(sidefile.Damage, entries); err != nil {
		return err
	}
	return l.readSuspectedEnds(entries)
}

func (l *Log) readRanges(file sidefile.File, entries []vfs.Entry) (ranges []damage.Range, _ error) {
	if !l.opts.KeepDamage || !file.IsAmong(entries) {
		return nil, nil
	}
	data, err := file.Read(l.fs, l.path)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &ranges); err != nil {
		l.log.Warn().Err(err).Str("path", file.Path(l.path)).Msg("removing an unreadable list of damage; the scrub finds the damage again, unless it looks like compaction")
		return nil, file.RemoveUnsynced(l.fs, l.path)
	}
	return ranges, nil
}

// saveDamage writes sidefile.Damage with the ranges below an offset. The caller holds syncing.
func (l *Log) saveDamage(below int64) error {
	l.mu.Lock()
	ranges := l.confirmedDamageLocked(below)
	l.mu.Unlock()
	return l.writeDamage(ranges, below != math.MaxInt64)
}

// confirmedDamageLocked returns the ranges below an offset that are not merely suspected.
func (l *Log) confirmedDamageLocked(below int64) (ranges []damage.Range) {
	for _, r := range l.damageLocked() {
		r.To = min(r.To, below)
		if !r.Suspected && r.From < below {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// writeDamage replaces sidefile.Damage, if it differs. The caller holds syncing.
func (l *Log) writeDamage(ranges []damage.Range, truncates bool) error {
	err := l.writeRanges(sidefile.Damage, &l.damage.saved, ranges)
	if isFull(err) && truncates && len(ranges) > 0 {
		// After a truncation, no list is better than the old one.
		return l.writeRanges(sidefile.Damage, &l.damage.saved, nil)
	}
	return err
}

// writeRanges durably replaces or removes a list, unless saved shows that the file has these ranges already.
// The caller holds syncing.
func (l *Log) writeRanges(file sidefile.File, saved *[]damage.Range, ranges []damage.Range) error {
	l.mu.Lock()
	err, same := l.usableLocked(), slices.Equal(ranges, *saved)
	l.mu.Unlock()
	if err != nil || same {
		return err
	}
	if len(ranges) > 0 {
		data, _ := json.Marshal(ranges) // numbers and strings always encode
		err = file.ReplaceUnsynced(l.fs, l.path, data)
	} else {
		err = file.RemoveUnsynced(l.fs, l.path)
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	if err != nil {
		return l.writeFailed(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	*saved = ranges
	return nil
}

// writeFailed takes the log directory offline if err is an I/O error other than a full volume.
func (l *Log) writeFailed(err error) error {
	if isFull(err) {
		return l.owner.refused(err)
	}
	_, failedRename := errors.AsType[*os.LinkError](err)
	if _, failedIO := errors.AsType[*fs.PathError](err); failedIO || failedRename {
		return l.fail(err)
	}
	return err
}

// truncateDamage prepares for a truncation: it outdates scans and repairs in progress, and
// keeps a start from expecting the removed offsets. The caller holds syncing.
func (l *Log) truncateDamage(offset int64) error {
	l.mu.Lock()
	l.damage.truncations++
	l.mu.Unlock()
	return l.saveDamage(offset)
}

// keepDamagedTail saves in .corrupt files what a truncation cuts off at or after damage, as recovery
// does. The records were never committed or have a copy of their own, so a full volume does not stop
// the truncation. The caller holds syncing.
func (l *Log) keepDamagedTail(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.damage.ranges) == 0 {
		return nil
	}
	for _, s := range l.segments {
		ranges := l.damage.ranges[s]
		i := slices.IndexFunc(ranges, func(r damage.Range) bool { return !r.Suspected && r.To > offset && r.Start < r.End })
		if i < 0 {
			continue
		}
		file, err := l.openLocked(s)
		if err != nil {
			return err
		}
		if _, err := l.saveCorrupt(damage.SkipBadSectors{File: file}, s.Base, ranges[i].Start, s.Size); err != nil {
			l.log.Warn().Err(err).Str("path", l.path).Msg("cannot save the damaged records that a truncation removes")
		}
	}
	return nil
}
