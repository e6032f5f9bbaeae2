package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/damage"
)

// Recovery is what opening a log had to cut off.
type Recovery struct {
	// Cut: bytes were cut off.
	Cut bool
	// Path and Position are where the first batch stood that is none, Offset the
	// log end since.
	Path     string
	Position int64
	Offset   int64
	Reason   string
	// Torn is set if only a partial batch was cut off, as after a crash in an append.
	// Otherwise a complete batch was, valid or not.
	Torn bool
	// Unwritten is set if zeros were cut off. A crash of the process alone leaves none.
	Unwritten bool
	// Synced: what was cut off had been synced, so that not a crash but the disk
	// has damaged it. Otherwise a power cut may have done it: a kernel writes
	// back in its own order.
	Synced bool
	// Kept are the files that hold what was cut off, where it was not just torn
	// by a crash.
	Kept []string
}

// recoverLocked checks the batches of segment i and builds its indexes, from a resume point if that
// is in the segment. It lists the damage that can stay. It returns the offset from which the
// transaction index has yet to be rebuilt, and the position at which the log must be truncated.
func (l *Log) recoverLocked(i int, point resumption) (from int64, cut *segment.Damage, _ error) {
	s := l.segments[i]
	file, err := l.openLocked(s)
	if err != nil {
		return 0, nil, err
	}
	found, err := l.maybeResumeLocked(i, point)
	from = point.offset
	if found == nil && err == nil {
		empty := segment.New(s.Base, s.Created)
		empty.File, empty.Stale = file, s.Sealed || s.Stale
		found, err = l.scanRestLocked(i, empty)
		from = s.Base
	}
	if err != nil {
		return 0, nil, fmt.Errorf("recover %s: %w", l.path, err)
	}
	*s = *found.segment
	l.epochs.Replace(found.from, s.Next, found.epochs.Entries)
	l.setDamageLocked(s, found.kept)
	hasUnexplainedGap := found.skips && !l.cfg.Compaction.Enabled
	endsUnconfirmed := i == len(l.segments)-1 && !l.opts.Clean && s.Next > max(l.syncedLocked(), l.opts.highWatermark)
	if hasUnexplainedGap && endsUnconfirmed {
		// No CRC covers the offset, and a raised one would win an election.
		err = l.foundIncompleteLocked("nothing confirms the offset of its last batch, which follows a gap")
	}
	return from, found.cut, err
}

// recoveryScan is what recovery has found in a segment from an offset on.
type recoveryScan struct {
	segment *segment.Segment
	from    int64
	epochs  checkpoint.Epochs
	kept    findings
	cut     *segment.Damage
	skips   bool // the last batch follows a gap
}

// scanRestLocked extends s, which describes the beginning of segment i, by the rest of the file.
// It does not change the log, but writes the unsynced batches again.
func (l *Log) scanRestLocked(i int, s *segment.Segment) (*recoveryScan, error) {
	file, size := s.File, l.segments[i].Size
	if d := l.owner; d != nil && d.scans != nil && size-s.Size > segment.ScanSize {
		d.scans <- struct{}{}
		defer func() { <-d.scans }()
	}
	scan := l.scanLocked(file, s.Base, size, l.syncedLocked())
	scan.Start, scan.From = s.Size, s.Next
	scan.Limit = math.MaxInt64
	if i+1 < len(l.segments) {
		scan.To, scan.Limit = l.segments[i+1].Base, l.segments[i+1].Base
	}
	scan.File = l.recoveryReaderLocked(i, file)
	evidence := &evidenceReader{file: scan.File}
	scan.File = l.owner.countScan(scan.File)
	found := &recoveryScan{segment: s, from: s.Next}
	epochs, kept := &found.epochs, &found.kept
	rewriter := segment.Rewriter{File: file}
	scan.Intact = func(b batch.Batch, position int64) bool {
		if l.mayBeOnlyCachedLocked(b.LastOffset()) {
			rewriter.Add(position, int64(b.Size()))
		}
		found.skips = b.BaseOffset() > s.Next && !b.IsLegacy()
		indexBatch(s, b, position, l.cfg.IndexIntervalBytes)
		epochs.Observe(protocol.LeaderEpoch(b.LeaderEpoch()), b.BaseOffset())
		kept.transactional = kept.transactional || b.IsTransactional()
		return true
	}
	scan.Found = func(r damage.Range) bool {
		changed := l.changedBatchLocked(evidence, i, r, scan.End)
		switch {
		case r.Suspected:
		case l.keepsLocked(i, r) && !l.tornLocked(evidence, i, r, scan.End):
			kept.ranges, s.Size, s.Next = append(kept.ranges, r), r.End, r.To
			for _, e := range l.epochs.Entries {
				if r.From <= e.Start && e.Start < r.To {
					epochs.Observe(e.Epoch, e.Start)
				}
			}
		case changed != nil:
			r.To = changed.NextOffset()
			kept.ranges, s.Size, s.Next = append(kept.ranges, r), r.End, r.To
			kept.transactional = kept.transactional || changed.IsTransactional()
			epochs.Observe(protocol.LeaderEpoch(changed.LeaderEpoch()), r.From)
		case r.Start < r.End:
			found.cut = &segment.Damage{Path: l.file(s.Base, segment.LogSuffix), Position: r.Start, Reason: r.Reason}
		}
		return found.cut == nil
	}
	if err := cmp.Or(scan.Run(), evidence.err); err != nil {
		return found, err
	}
	return found, l.rewriteFailed(rewriter.Finish())
}

// recoveryReaderLocked returns the file of segment i. If the segment has listed damage, its bad sectors read as zeros.
func (l *Log) recoveryReaderLocked(i int, file io.ReaderAt) io.ReaderAt {
	if l.listedLocked(i) {
		return damage.SkipBadSectors{File: file}
	}
	return file
}

// mayBeOnlyCachedLocked reports whether the previous process may have failed to write an offset to the disk.
func (l *Log) mayBeOnlyCachedLocked(offset int64) bool {
	return !l.opts.Clean && !l.opts.isPreview && !l.damage.loaded && offset >= l.opts.RecoveryPoint
}

// rewriteFailed lets a log open on a full volume. Only a file system that copies on write needs space for a rewrite.
func (l *Log) rewriteFailed(err error) error {
	if !isFull(err) {
		return err
	}
	l.log.Warn().Err(err).Str("path", l.path).Msg("no space to write the unsynced records again; if this volume has had an error, free some space and restart the node")
	return nil
}

// indexBatch extends a segment's description by the batch at a position.
func indexBatch(s *segment.Segment, b batch.Batch, position int64, interval int32) {
	if position == 0 {
		s.FirstTimestamp = b.MaxTimestamp()
	}
	s.HasMarkers = s.HasMarkers || b.IsControl()
	s.AddBatch(b, position, interval)
	s.Size, s.Next = position+int64(b.Size()), b.NextOffset()
}

// cutDamageLocked cuts the log at the first batch of segment i that is none,
// and takes what follows out of it.
func (l *Log) cutDamageLocked(i int, bad *segment.Damage) error {
	s := l.segments[i]
	info, err := l.fs.Stat(bad.Path)
	if err != nil {
		return err
	}
	r := Recovery{
		Cut: true, Path: bad.Path, Position: bad.Position, Offset: s.Next, Reason: bad.Reason,
		Torn: true, Synced: s.Next < l.opts.RecoveryPoint,
	}
	for _, later := range l.segments[i+1:] {
		r.Torn = r.Torn && later.Size == 0
	}
	if r.Torn {
		evidence := &evidenceReader{file: l.recoveryReaderLocked(i, s.File)}
		whole, err := l.wholeBatchFrom(evidence, s.Base, bad.Position, info.Size)
		r.Torn = !whole && !completeBatchAt(evidence, bad.Position, info.Size)
		r.Unwritten = hasZerosAt(evidence, bad.Position)
		if err := cmp.Or(err, evidence.err); err != nil {
			return err
		}
	}
	if !r.Torn {
		if err := l.foundIncompleteLocked("recovery truncates complete batches: " + bad.Reason); err != nil {
			return err
		}
	}
	if !r.Torn || r.Synced {
		if err := l.keepAsideLocked(i, bad.Position, info.Size, &r); err != nil {
			return err
		}
		// The copy's name must be durable before the cut is.
		if err := l.fs.SyncDir(l.path); err != nil {
			return err
		}
	}
	if err := l.removeFromLocked(i+1, segment.RemoveFiles); err != nil {
		return err
	}
	if err := s.Unseal(l.fs, l.path); err != nil {
		return err
	}
	if err := s.File.Truncate(bad.Position); err != nil {
		return err
	}
	if err := s.File.Sync(); err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	l.recovered = r
	event, text := l.log.Warn(), "truncated an incomplete batch at the end of the log"
	if !r.Torn || r.Synced {
		event, text = l.log.Error(), "log is damaged, truncated it and saved the removed data in .corrupt files"
	}
	event.Bool("synced", r.Synced).Str("path", r.Path).Int64("position", r.Position).Int64("offset", r.Offset).
		Int64("bytes", info.Size-r.Position).Str("reason", r.Reason).Strs("kept", r.Kept).Msg(text)
	return nil
}

// hasZerosAt reports whether a file has zeros in place of a batch's offset and length.
func hasZerosAt(file io.ReaderAt, position int64) bool {
	var frame, zeros [batch.FrameSize]byte
	n, _ := file.ReadAt(frame[:], position) // A shorter rest is a torn write.
	return n == len(frame) && frame == zeros
}

// keepAsideLocked copies the bytes of segment i from a position on, and
// renames the later segments, so that somebody can look at them.
func (l *Log) keepAsideLocked(i int, position, size int64, r *Recovery) error {
	s := l.segments[i]
	path, err := l.saveCorrupt(l.recoveryReaderLocked(i, s.File), s.Base, position, size)
	if err != nil {
		return err
	}
	r.Kept = append(r.Kept, path)
	for _, later := range l.segments[i+1:] {
		later.Close()
		from := l.file(later.Base, segment.LogSuffix)
		to, err := l.corruptPath(from)
		if err == nil {
			err = l.fs.Rename(from, to)
		}
		if err != nil {
			return err
		}
		r.Kept = append(r.Kept, to)
	}
	return nil
}

// corruptPath returns a name for a .corrupt file that does not replace one of an earlier recovery.
func (l *Log) corruptPath(stem string) (string, error) {
	path := stem + segment.CorruptSuffix
	for n := 2; ; n++ {
		if _, err := l.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return path, nil
		} else if err != nil {
			return "", err
		}
		path = fmt.Sprintf("%s-%d%s", stem, n, segment.CorruptSuffix)
	}
}

// saveCorrupt copies a part of a segment file to a .corrupt file and returns its path.
func (l *Log) saveCorrupt(file io.ReaderAt, base, start, end int64) (string, error) {
	path, err := l.corruptPath(fmt.Sprintf("%s.%d", l.file(base, segment.LogSuffix), start))
	if err != nil {
		return "", err
	}
	if err := l.admitFiles(end - start); err != nil {
		return "", fmt.Errorf("save the damaged part of segment %d: %w", base, err)
	}
	f, err := l.fs.Create(path)
	if err != nil {
		return "", err
	}
	err = copyBytes(f, io.NewSectionReader(file, start, end-start), end-start)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = l.fs.Remove(path) // the segment still has the bytes
	}
	return path, err
}

// wholeBatchFrom looks for a batch from the damage on that is whole by its CRC:
// then this is no torn end. Its offset says nothing, as the CRC does not cover
// it: where one batch's is damaged, that of each later one does not fit either.
func (l *Log) wholeBatchFrom(file io.ReaderAt, base, from, size int64) (bool, error) {
	const magicAt = 16
	buf := make([]byte, segment.ScanSize)
	// Messages of magic 0 and 1 have too little structure to search for: try the place
	// that the damaged entry's length points to.
	walk := segment.Scanner{File: file, Dir: l.path, Base: base, End: size, Buffer: buf[:0]}
	if frame, err := walk.Bytes(from, batch.FrameSize); err == nil {
		walk.Position = from + int64(max(batch.Batch(frame).Size(), 0))
		if b, err := walk.Next(); err == nil && b.IsLegacy() {
			return true, nil
		}
	}
	// Records may look like batches by chance or by malice. What looks like
	// batches for too long is kept aside rather than read for hours.
	budget := 16 * (size - from)
	for at := from; at+batch.HeaderSize <= size; {
		p := buf[:min(int64(len(buf)), size-at)]
		if n, err := file.ReadAt(p, at); n < len(p) {
			return false, fmt.Errorf("read %s at %d: %w", l.file(base, segment.LogSuffix), at, err)
		}
		// Every position in p but the last ones, which the next round has again.
		for i := 0; i+batch.HeaderSize <= len(p); i++ {
			next := bytes.IndexByte(p[i+magicAt:len(p)-batch.HeaderSize+magicAt+1], 2)
			if next < 0 {
				break
			}
			i += next
			b := batch.Batch(p[i : i+batch.HeaderSize])
			length := int64(b.Size())
			if length < batch.HeaderSize || at+int64(i)+length > size || b.LastOffsetDelta() < 0 {
				continue
			}
			if budget -= length; budget < 0 {
				return true, nil
			}
			all := make(batch.Batch, length)
			if n, err := file.ReadAt(all, at+int64(i)); n < len(all) {
				return false, err
			}
			if all.ComputeCRC() == all.CRC() {
				return true, nil
			}
		}
		at += int64(len(p)) - batch.HeaderSize + 1
	}
	return false, nil
}

// rebuildEpochsLocked takes the epochs from the batches of all segments. It keeps the epochs of dropped records.
func (l *Log) rebuildEpochsLocked(checked rebuiltFrom) error {
	if !slices.ContainsFunc(l.segments, func(s *segment.Segment) bool { return !checked.hasWhole(s) }) {
		return nil // recovery has seen them all
	}
	if l.start.dropped != nil {
		l.epochs.TruncateFromEnd(l.logStart)
	} else {
		l.epochs.Entries = nil
	}
	for _, s := range l.segments {
		if err := l.walkLocked(s, 0, func(b batch.Batch, _ *segment.Scanner) error {
			l.epochs.Observe(protocol.LeaderEpoch(b.LeaderEpoch()), b.BaseOffset())
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// walkLocked calls visit for the batches of a segment, from one at or before
// an offset on.
func (l *Log) walkLocked(s *segment.Segment, from int64, visit func(batch.Batch, *segment.Scanner) error) error {
	file, err := l.openLocked(s)
	if err != nil {
		return err
	}
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	walk := segment.Scanner{File: file, Dir: l.path, Base: s.Base, End: s.Size, Buffer: buf[:0]}
	if from > s.Base {
		v, err := l.viewLocked(s, &s.Offsets, segment.IndexSuffix)
		if err != nil {
			return err
		}
		e, ok, err := v.Floor(segment.ByKey, from-s.Base)
		v.Release()
		if err == nil && ok {
			_, err = walk.Jump(e)
		}
		if err != nil {
			return err
		}
	}
	skip, previous := l.skipDamageLocked(s), walk.Position
	for {
		position := skip(walk.Position)
		walk.Position = position
		b, err := walk.Next()
		if l.inspectLocked(err) {
			if skip = l.skipDamageLocked(s); skip(previous) > previous {
				walk.Position = previous // The length of that batch may be wrong.
			}
			continue
		}
		previous = position
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(b, &walk)
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
