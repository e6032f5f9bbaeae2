package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/internal/sharedsync"
	"github.com/klamm/klamm/storage/vfs"
)

// standaloneFiles limits the descriptors of a log outside a Store, such as the metadata log.
const standaloneFiles = 16

// OpenLog opens the log in a directory, and creates the directory if it is missing.
//
// Unless opts.Clean is set, OpenLog recovers the log. Recovery begins at the last resume point, or
// without one at the segment that holds the recovery point. It checks every batch from there on,
// rebuilds the indexes, and truncates the log at the first incomplete or corrupt batch (but see
// LogOptions.KeepDamage). Log.Recovery reports what was truncated.
//
// OpenLog also rebuilds the missing indexes of other segments. It completes or removes the files
// that the previous process left unfinished.
func OpenLog(fsys vfs.FS, path string, opts LogOptions) (*Log, error) {
	files, shared := fsys.(*filecache.Cache)
	if !shared {
		files = filecache.New(fsys, standaloneFiles, opts.Log)
	}
	l := &Log{
		fs: files, opts: opts, now: opts.Now, log: opts.Log, owner: opts.Dir,
		path: path, cfg: opts.Config, producers: producer.NewState(),
		parentSynced: opts.Clean,
		shared:       sharedsync.Member{Flusher: opts.sharedFlusher},
	}
	if l.now == nil {
		l.now = time.Now
	}
	l.mu.Lock()
	err := l.loadLocked()
	if err == nil {
		err = l.finishDamageLocked()
	}
	l.mu.Unlock()
	if err == nil {
		err = l.saveSuspectedEnds()
	}
	if err == nil {
		err = l.maybeSettleStart()
	}
	if err == nil && opts.resumes != nil {
		err = opts.resumes.addOpened(l)
	}
	if err == nil {
		return l, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.countProducersLocked()
	for _, s := range l.segments {
		s.Close()
	}
	if isOperational(err) {
		// Add the error code, so that callers do not mistake a disk error for a bug in klamm.
		err = fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return nil, fmt.Errorf("open log %s: %w", path, err)
}

// isOperational reports whether an error comes from the disk. That excludes errors that already
// have a Kafka error code, and errors about a file's invalid content.
func isOperational(err error) bool {
	var code protocol.Error
	var bad *FormatError
	return !errors.As(err, &code) && !errors.As(err, &bad)
}

func (l *Log) loadLocked() error {
	entries, err := l.fs.ReadDir(l.path)
	// An empty directory in the place of a removed replica would pass for a replica that has lost its files.
	if errors.Is(err, fs.ErrNotExist) && !l.opts.wasFound {
		l.dirDirty, l.parentSynced = true, false
		entries, err = nil, l.fs.Mkdir(l.path)
	}
	if err != nil {
		return err
	}
	if err := l.loadTopicID(entries); err != nil {
		return err
	}
	if len(entries) == 0 {
		return l.loadEndsLocked(nil) // new: there is nothing to find
	}
	if entries, err = segment.FinishSwaps(l.fs, l.path, entries); err != nil {
		return err
	}
	if err := l.checkLastSegmentLocked(entries); err != nil {
		return err
	}
	if err := l.loadMoveID(entries); err != nil {
		return err
	}
	epochsKnown, err := l.loadEpochs()
	if err != nil {
		return err
	}
	checked, err := l.loadSegmentsLocked(entries, epochsKnown)
	if err != nil {
		return err
	}
	if !epochsKnown {
		if err := l.rebuildEpochsLocked(checked); err != nil {
			return err
		}
	}
	if err := l.loadEndsLocked(entries); err != nil {
		return err
	}
	if err := l.confirmEpochsLocked(checked, epochsKnown); err != nil {
		return err
	}
	l.auditBelow = l.leo
	from := l.leo
	for _, offset := range checked {
		from = min(from, offset)
	}
	// Loading writes no snapshot, so entries still names all of them.
	if err := l.loadSnapshotsLocked(entries); err != nil {
		return err
	}
	if err := l.replayListedLocked(entries, from, l.leo, checked); err != nil {
		return err
	}
	if err := l.sealReplayedLocked(); err != nil {
		return err
	}
	if sidefile.Rescan.IsAmong(entries) {
		if err := sidefile.Rescan.Remove(l.fs, l.path); err != nil {
			return err
		}
	}
	// Files are opened when they are used: most logs of a large node are idle.
	for _, s := range l.segments {
		s.Close()
	}
	return nil
}

// loadTopicID reads partition.metadata, or writes the ID of the options if the file has none.
func (l *Log) loadTopicID(entries []vfs.Entry) error {
	path := filepath.Join(l.path, checkpoint.PartitionMetadataFile)
	if slices.ContainsFunc(entries, func(e vfs.Entry) bool { return e.Name == checkpoint.PartitionMetadataFile }) {
		data, err := vfs.ReadFile(l.fs, path)
		if err != nil {
			return err
		}
		id, err := checkpoint.ParsePartitionMetadata(data)
		// A crash leaves only a first part of the file. Other damage must not let another topic adopt the records.
		mayBeTorn := !l.opts.Clean && checkpoint.IsPartialPartitionMetadata(data)
		hasLostID := func() bool { return l.opts.RecoveryPoint > 0 || (!mayBeTorn && hasRecords(l.fs, l.path, entries)) }
		switch {
		case errors.Is(err, checkpoint.ErrUnknownVersion):
			return &FormatError{Path: path, Err: err}
		case err != nil && l.opts.TopicID == protocol.ZeroUUID && hasLostID():
			return lostTopicID(l.path, err)
		case err != nil: // the log was never flushed, and AssignTopicID writes the file again
			l.log.Warn().Err(err).Str("path", path).Msg("ignoring partition.metadata, which is unreadable after a crash")
		case l.opts.TopicID != protocol.ZeroUUID && id != l.opts.TopicID:
			return fmt.Errorf("%s has topic id %s, not %s: %w", path, id, l.opts.TopicID, protocol.ErrInconsistentTopicID)
		default:
			l.topicID = id
			if l.mayBeOnlyCachedLocked(0) {
				return l.rewriteFailed(writeWith(l.fs.OpenWrite, path, data))
			}
			return nil
		}
	} else if l.opts.wasFound && (l.opts.RecoveryPoint > 0 || hasRecords(l.fs, l.path, entries)) {
		// Without a topic ID, the broker would treat the log as a stray, and serve an empty log in
		// its place.
		return lostTopicID(l.path, errors.New("the file is missing"))
	}
	if l.topicID = l.opts.TopicID; l.topicID == protocol.ZeroUUID {
		return nil
	}
	return writeFile(l.fs, path, checkpoint.FormatPartitionMetadata(l.topicID))
}

// hasRecords reports whether a replica's directory may have or have had records.
func hasRecords(fsys vfs.FS, dir string, entries []vfs.Entry) bool {
	return slices.ContainsFunc(segment.Offsets(entries, segment.LogSuffix), func(base int64) bool {
		info, err := fsys.Stat(filepath.Join(dir, segment.FileName(base, segment.LogSuffix)))
		return base > 0 || err != nil || info.Size > 0
	})
}

// errNoTopicID is the reason why a replica without a readable topic ID is not opened.
var errNoTopicID = errors.New("the replica's topic is unknown")

func lostTopicID(dir string, cause error) error {
	return &FormatError{Path: filepath.Join(dir, checkpoint.PartitionMetadataFile), Err: fmt.Errorf("%w, so %w", cause, errNoTopicID)}
}

// writeFile writes a file that the first flush will sync.
func writeFile(fsys vfs.FS, path string, data []byte) error {
	return writeWith(fsys.Create, path, data)
}

func writeWith(open func(string) (vfs.File, error), path string, data []byte) error {
	f, err := open(path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	return err
}

// loadSegmentsLocked finds the segments and recovers the ones that need it. It returns the segments
// whose indexes were rebuilt from checked batches.
func (l *Log) loadSegmentsLocked(entries []vfs.Entry, epochsKnown bool) (rebuiltFrom, error) {
	if err := l.readDamageFile(entries); err != nil {
		return nil, err
	}
	sealed := map[int64]int{} // base → how many of the two indexes are there
	txnIndexes := map[int64]bool{}
	var bases []int64
	for _, e := range entries {
		if base, ok := segment.ParseFileName(e.Name, segment.TxnIndexSuffix); ok {
			txnIndexes[base] = true
		}
		if base, ok := segment.ParseFileName(e.Name, segment.LogSuffix); ok {
			bases = append(bases, base)
		}
		for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix} {
			if base, ok := segment.ParseFileName(e.Name, suffix); ok {
				sealed[base]++
			}
		}
	}
	slices.Sort(bases)
	for _, base := range slices.Sorted(maps.Keys(sealed)) {
		switch i, ok := slices.BinarySearch(bases, base); {
		case ok:
		case i > 0 && i < len(bases) && l.opts.KeepDamage:
			l.damage.orphans = append(l.damage.orphans, base) // proof of a lost segment until it is listed as damage
		default:
			if err := segment.RemoveIndexFiles(l.fs, l.path, base); err != nil {
				return nil, err
			}
		}
	}
	for _, base := range bases {
		info, err := l.fs.Stat(l.file(base, segment.LogSuffix))
		if err != nil {
			return nil, err
		}
		s := segment.New(base, info.Modified)
		s.Size, s.HasTxnIndex = info.Size, txnIndexes[base]
		s.Sealed, s.Stale = sealed[base] == 2, sealed[base] == 1
		if s.Size > math.MaxInt32 {
			return nil, &FormatError{l.file(base, segment.LogSuffix), fmt.Errorf("size %d exceeds the maximum segment size", s.Size)}
		}
		l.segments = append(l.segments, s)
	}
	var point resumption
	if epochsKnown {
		point = l.findResumePointLocked(entries)
	}
	if err := l.removeOpenIndexes(entries, point); err != nil {
		return nil, err
	}
	checked, err := l.checkSegmentsLocked(point)
	orphans := l.damage.orphans
	l.damage.orphans = nil
	for _, base := range orphans {
		if listsGap(l.damageLocked(), damage.Range{From: base, To: base + 1}) {
			l.damage.orphans = append(l.damage.orphans, base)
		} else if err == nil {
			err = segment.RemoveIndexFiles(l.fs, l.path, base)
		}
	}
	return checked, err
}

// checkSegmentsLocked recovers the segments that an unclean shutdown may have damaged, and rebuilds
// missing indexes.
func (l *Log) checkSegmentsLocked(point resumption) (rebuiltFrom, error) {
	checked := rebuiltFrom{}
	firstUnsynced := 0
	if l.opts.RecoveryPoint > 0 {
		firstUnsynced = max(l.segmentIndexLocked(l.opts.RecoveryPoint), 0)
	}
	unindexed := slices.DeleteFunc(slices.Clone(l.segments), func(s *segment.Segment) bool { return s.Sealed || s.Stale })
	mayHaveCleanerGaps := sync.OnceValues(func() (bool, error) { return l.mayHaveCleanerGapsLocked(unindexed) })
	for i := 0; i < len(l.segments); i++ {
		s := l.segments[i]
		active := i == len(l.segments)-1
		unsynced := !l.opts.Clean && i >= firstUnsynced
		if !unsynced && s.Sealed && !l.listedLocked(i) {
			whole, err := l.believeLocked(s, active)
			if err != nil {
				return nil, err
			}
			// No CRC covers a batch's base offset. So compare the end of the active segment with
			// the recovery point, which a clean shutdown has set to the log end offset.
			endsElsewhere := active && l.opts.KeepDamage && l.opts.RecoveryPoint > 0 && s.Next != l.opts.RecoveryPoint
			if whole && !endsElsewhere {
				continue
			}
		}
		suspect := unsynced && !s.Sealed && !s.Stale && !active
		isComplete, hadAborts := !unsynced && s.Sealed, s.HasTxnIndex
		from, bad, err := l.recoverLocked(i, point)
		if err != nil {
			return nil, err
		}
		isCompleteWithKeptDamage := isComplete && bad == nil && (len(l.damage.ranges[s]) > 0 || l.listedLocked(i))
		keepsAborts := isCompleteWithKeptDamage && l.keepAbortsLocked(s, hadAborts)
		if keepsAborts {
			from = s.Next
		} else if bad == nil && l.takeResumedAbortsLocked(s, point) {
			from = point.offset
		} else {
			l.noteReindexedLocked(s)
		}
		checked[s] = from
		endsEarly := suspect && bad == nil && s.Next < l.segments[i+1].Base
		// Compaction also leaves segments that end early, and a truncation would then lose all later records.
		mayBeCompacted := s.Next < l.opts.history.firstDirty
		if endsEarly && !mayBeCompacted {
			if mayBeCompacted, err = mayHaveCleanerGaps(); err != nil {
				return nil, fmt.Errorf("recover %s: %w", l.path, err)
			}
		}
		if endsEarly && mayBeCompacted {
			l.rememberSuspectedEndLocked(s, suspectedGap(s, l.segments[i+1].Base))
		} else if endsEarly {
			bad = &segment.Damage{Path: l.file(s.Base, segment.LogSuffix), Position: s.Size, Reason: fmt.Sprintf(
				"it ends at offset %d, but the next segment begins at %d", s.Next, l.segments[i+1].Base)}
		}
		if bad != nil {
			return checked, l.cutDamageLocked(i, bad)
		}
		if !active {
			s.IndexMaxTimestamp()
		}
		isClosedAndSynced := !active && !unsynced
		if isClosedAndSynced && (!s.HasMarkers || keepsAborts) {
			// Only the indexes were missing. A transaction index needs the producer state,
			// so a segment with markers is left to sealReplayedLocked.
			if err := l.sealNowLocked(s); err != nil {
				return nil, err
			}
			delete(checked, s)
		}
		// Skip the segment of the resume point. Its index files would lack the aborted
		// transactions, and a later recovery must not mistake them for the resume point's files.
		if !active && !s.Sealed && !point.isIn(s.Base, l.segments[i+1].Base) {
			if err := l.maybeStoreTailsLocked(s); err != nil {
				return nil, err
			}
		}
	}
	return checked, nil
}

// believeLocked loads a segment from its index files, without recovering it. It returns false if
// the files are inconsistent, in which case the segment must be recovered.
func (l *Log) believeLocked(s *segment.Segment, active bool) (bool, error) {
	if !active {
		s.MarkSealed()
		s.Offsets.Entries, s.Times.Entries = -1, -1 // counted at the first lookup
		s.Claim = new(segment.Claim)
		return true, nil
	}
	size := s.Size
	err := l.loadActiveLocked(s)
	if segment.IsDamage(err) || errors.Is(err, segment.ErrWrongIndex) {
		l.log.Warn().Err(err).Str("path", l.path).Msg("active segment changed after the clean shutdown, recovering it")
		s.Size = size // loadActiveLocked may have changed the size
		return false, nil
	}
	return err == nil, err
}

// loadActiveLocked reads the last entries of the active segment's index files, and the batches after them.
func (l *Log) loadActiveLocked(s *segment.Segment) error {
	if err := s.LoadIndexes(l.fs, l.path); err != nil {
		return err
	}
	size := s.Size
	s.Rewind()
	last := segment.Entry{Key: s.MaxTimestamp, Value: s.OffsetOfMax - s.Base}
	if err := l.growLocked(s, size, math.MaxInt64); err != nil {
		return err
	}
	if s.MaxTimestamp != last.Key || (s.Times.Entries > 0 && s.OffsetOfMax >= s.Next) {
		return &FormatError{l.file(s.Base, segment.TimeIndexSuffix), segment.ErrWrongIndex}
	}
	if s.TxnIndexEnd > s.Next {
		return &FormatError{l.file(s.Base, segment.TxnIndexSuffix), segment.ErrWrongIndex}
	}
	s.Loaded, s.Resumed = size > 0, size
	if s.Loaded {
		s.Claim = &segment.Claim{Entry: last, End: s.Next}
	}
	return nil
}

// maxRecoveredTails is the size at which recovery moves a segment's index entries from the heap to
// disk. It bounds the memory per segment, since a recovery may cover any number of segments.
const maxRecoveredTails = 32 << 10

// maybeStoreTailsLocked moves the index entries of a rolled segment from the heap to its unsealed
// index files (segment.OpenSuffix). The flush that seals the segment syncs those files. On a full
// volume the entries stay on the heap.
func (l *Log) maybeStoreTailsLocked(s *segment.Segment) error {
	tails := s.Tails()
	if tails.Size() < maxRecoveredTails || l.admitFiles(int64(tails.Size())) != nil {
		return nil
	}
	err := tails.Append(&durable.Staged{FS: l.fs}, l.path)
	if err == nil {
		s.MarkStored(tails)
	}
	if canWait(err) {
		return nil
	}
	return err
}

// sealReplayedLocked writes the indexes of flushed segments whose aborted transactions
// had to be found by replaying the producer state.
func (l *Log) sealReplayedLocked() error {
	for i, s := range l.segments[:len(l.segments)-1] {
		if !s.Sealed && s.HasMarkers && l.endLocked(i) <= l.flushedTo {
			if err := l.sealNowLocked(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// sealNowLocked writes the missing index files of a segment. On a full volume the index entries
// stay on the heap.
func (l *Log) sealNowLocked(s *segment.Segment) error {
	err := l.admitFiles(smallFilesBytes + int64(s.TailBytes()))
	if err == nil {
		err = s.Tails().Seal(l.fs, l.path)
	}
	if canWait(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	s.MarkSealed()
	return nil
}

// reportMissing logs that the log ends below its recovery point although no batch is corrupt.
// Either segment files are missing, or one was truncated at a batch boundary. After a crash this is
// only a warning, because the recovery point may belong to an earlier log with the same name.
func (l *Log) reportMissing() {
	event := l.log.Warn()
	if l.opts.Clean {
		event = l.log.Error()
	}
	event.Str("path", l.path).Int64("offset", l.leo).Int64("synced", l.opts.RecoveryPoint).
		Msg("log ends before its recovery point: records are missing")
}

// loadEndsLocked sets the log start offset and the log end offset. It creates a segment if the log
// has none.
func (l *Log) loadEndsLocked(entries []vfs.Entry) error {
	start, remote := l.loadedStartLocked(entries)
	start, err := l.loadSkippedLocked(entries, start)
	if err != nil {
		return err
	}
	if n := len(l.segments); n > 0 {
		l.leo = l.segments[n-1].Next
		if l.leo < start {
			l.log.Warn().Str("path", l.path).Int64("offset", l.leo).Int64("log_start_offset", start).
				Msg("log end offset is below the log start offset, resetting the log")
			if err := l.removeAllLocked(segment.RemoveFiles); err != nil {
				return err
			}
		}
	}
	if len(l.segments) == 0 {
		if l.opts.wasFound && l.topicID == protocol.ZeroUUID {
			start = 0 // The next start would take a later segment for a sign of records whose topic is unknown.
		}
		s, err := l.createLocked(start)
		if err != nil {
			return l.failLocked(err)
		}
		l.segments = []*segment.Segment{s}
		l.leo = start
	}
	l.oldest = l.segments[0].Base
	l.logStart = max(start, l.oldest)
	if remote {
		l.logStart, l.offloadedTo = start, l.oldest
	} else if start < l.oldest {
		l.start.dropped = &droppedPrefix{from: start, newestMs: unknownAge}
	}
	if err := l.checkEndLocked(entries); err != nil {
		return err
	}
	if err := l.keepMissingTailLocked(); err != nil {
		return err
	}
	if l.leo < l.opts.RecoveryPoint && !l.recovered.Cut {
		l.reportMissing()
	}
	l.flushedTo = l.leo
	if !l.opts.Clean {
		l.flushedTo = min(l.opts.RecoveryPoint, l.leo)
		// The previous process may have created a segment without syncing its name.
		l.dirDirty = l.dirDirty || l.flushedTo <= l.activeLocked().Base
	}
	l.epochs.TruncateFromEnd(l.leo)
	l.epochs.TruncateFromStart(l.decidedStartLocked())
	l.assertNewEndLocked()
	if l.opts.FlushSoon != nil && len(l.segments) > 1 && !l.segments[len(l.segments)-2].Sealed {
		l.opts.FlushSoon(l)
	}
	return nil
}
