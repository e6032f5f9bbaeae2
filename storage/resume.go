package storage

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// After a crash, recovery skips the records below both a resume point and the checkpointed high
// watermark. They are synced and committed, so no election depends on them. Damage there is found as
// in a closed segment: by the verification of fetches, or by the scrub, which reads them first.
// At any doubt, recovery reads the whole segment.

// resumption is the resume point that a start has found.
type resumption struct {
	offset int64 // 0 without one
	// segment is nil unless its files allow recovery to begin at the offset.
	segment             *segment.Segment
	sealed, hasTxnIndex bool
	// isIndexed is set if the segment at base has index files, which are complete up to the offset.
	base      int64
	isIndexed bool
}

func (r resumption) isIn(base, end int64) bool { return base < r.offset && r.offset < end }

// findResumePointLocked returns the newest resume point in the segment of the recovery point.
func (l *Log) findResumePointLocked(entries []vfs.Entry) (r resumption) {
	i := l.segmentIndexLocked(l.opts.RecoveryPoint)
	if l.opts.Clean || i < 0 {
		return r
	}
	s := l.segments[i]
	for _, offset := range segment.Offsets(entries, segment.SnapshotSuffix) {
		if s.Base < offset && offset <= l.opts.RecoveryPoint {
			r.offset = max(r.offset, offset)
		}
	}
	if r.offset == 0 {
		return r
	}
	has := func(suffix string) bool {
		return slices.Contains(entries, vfs.Entry{Name: segment.FileName(s.Base, suffix)})
	}
	hasOpen := func(suffix string) bool { return has(suffix + segment.OpenSuffix) }
	// A crash between two renames leaves files with both kinds of name.
	r.sealed = slices.ContainsFunc(segment.IndexSuffixes[:], has)
	r.base, r.isIndexed = s.Base, r.sealed != slices.ContainsFunc(segment.IndexSuffixes[:], hasOpen)
	r.hasTxnIndex = has(segment.TxnIndexSuffix) || hasOpen(segment.TxnIndexSuffix)
	suspect := l.Incomplete() || len(l.damage.saved)+len(l.damage.orphans) > 0 || sidefile.Rescan.IsAmong(entries)
	if suspect || (l.opts.verifyReads == VerifyNone && !l.opts.Resume) {
		l.saveResumedAbortsLocked(r)
	} else if r.isIndexed {
		r.segment = s
	}
	return r
}

// requestRescanLocked leaves damage to the next start, because nothing inspects or repairs a log
// outside a Store. If a power loss takes the mark, a later read makes it again.
func (l *Log) requestRescanLocked(base int64) {
	err := sidefile.Rescan.CreateUnsynced(l.fs, l.path)
	l.log.Error().Err(err).Str("path", l.file(base, segment.LogSuffix)).Msg("segment is damaged; the next start will not use the log's resume points")
}

// removeOpenIndexes removes the open index files that no resume point needs.
func (l *Log) removeOpenIndexes(entries []vfs.Entry, point resumption) error {
	for _, e := range entries {
		if !segment.IsOpenIndex(e.Name) || e.IsDir {
			continue
		}
		if point.segment != nil && strings.HasPrefix(e.Name, segment.FileName(point.segment.Base, "")) {
			continue
		}
		if err := durable.Remove(l.fs, filepath.Join(l.path, e.Name)); err != nil {
			return err
		}
		l.dirDirty = true
	}
	return nil
}

// maybeResumeLocked scans segment i from a resume point. It returns nil if the whole segment must be scanned.
func (l *Log) maybeResumeLocked(i int, point resumption) (*recoveryScan, error) {
	if l.segments[i] != point.segment {
		return nil, nil
	}
	s, err := l.describeUpToLocked(point)
	var found *recoveryScan
	if err == nil {
		found, err = l.scanRestLocked(i, s)
	}
	if err != nil && !segment.IsDamage(err) && !errors.Is(err, segment.ErrWrongIndex) {
		return nil, err
	}
	// Sealed indexes must stay as evidence if their segment ends early.
	endsEarly := func() bool { return point.sealed && i < len(l.segments)-1 && s.Next != l.segments[i+1].Base }
	if err == nil && s.Next >= point.offset && len(found.kept.ranges) == 0 && !endsEarly() {
		l.damage.resumedAt = point.offset
		return found, l.unsealLocked(s)
	}
	l.saveResumedAbortsLocked(point)
	if point.sealed {
		return nil, nil
	}
	l.dirDirty = true
	return nil, segment.RemoveIndexFiles(l.fs, l.path, point.segment.Base)
}

// describeUpToLocked returns the resume point's segment as far as recovery can skip it.
func (l *Log) describeUpToLocked(point resumption) (*segment.Segment, error) {
	found := point.segment
	s := segment.New(found.Base, found.Created)
	s.File, s.Size, s.Sealed, s.HasTxnIndex = found.File, found.Size, point.sealed, point.hasTxnIndex
	skipBelow := min(point.offset, l.opts.highWatermark)
	if l.opts.Resume {
		skipBelow = point.offset
	}
	if err := s.ResumeIndexes(l.fs, l.path, skipBelow, point.offset); err != nil {
		return nil, err
	}
	b, err := l.lastIndexedBatchLocked(s)
	if b == nil {
		return nil, cmp.Or(err, segment.ErrWrongIndex)
	}
	// Logs that agree on the epoch at an offset agree on all before it (KIP-101). The epochs below the
	// log start offset are not kept.
	deleted := len(l.epochs.Entries) > 0 && b.LastOffset() < l.epochs.Entries[0].Start
	if !deleted && l.epochs.EpochFor(b.LastOffset()) != protocol.LeaderEpoch(b.LeaderEpoch()) {
		return nil, segment.ErrWrongIndex
	}
	s.Rewind()
	s.ClaimLastEntries()
	s.Next, s.Resumed = b.BaseOffset(), s.Size
	return s, l.growLocked(s, found.Size, s.Next) // only for the first timestamp
}

// lastIndexedBatchLocked returns the header of the batch that the last entry of a segment's offset
// index names, or nil for an empty index.
func (l *Log) lastIndexedBatchLocked(s *segment.Segment) (batch.Batch, error) {
	e, ok := s.Offsets.Last()
	if !ok {
		return nil, nil
	}
	walk := segment.Scanner{File: s.File, Dir: l.path, Base: s.Base, End: s.Size, Buffer: make([]byte, 0, segment.PageSize)}
	if matches, err := walk.Jump(e); !matches {
		return nil, cmp.Or(err, segment.ErrWrongIndex)
	}
	return walk.Next()
}

// scrubResumed verifies the segments that recovery has skipped in part.
func (c *scrubber) scrubResumed(ctx context.Context) {
	pause := c.store.cfg.InitialTaskDelay
	for _, l := range c.store.Logs() {
		l.mu.Lock()
		offset := l.damage.resumedAt
		l.mu.Unlock()
		if l.owner != c.dir || offset == 0 {
			continue
		}
		if !wait.Sleep(ctx, min(pause, c.store.cfg.ScrubInterval)) || ctx.Err() != nil {
			return
		}
		pause = 0
		in, err := l.openInspection(offset - 1)
		if err != nil {
			continue // the log is truncated, deleted or offline
		}
		_ = c.scrubSegment(ctx, in) // the next pass reports an error that lasts
		in.file.Release()
	}
}
