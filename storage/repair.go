package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/internal/durable"
	"github.com/klamm/klamm/storage/internal/segment"
)

// discardFile is created in a log's directory by an operator who gives up the records that
// no replica can supply. One Repair obeys and removes it.
const discardFile = "klamm.discard-damage"

var errChanged = errors.New("the log changed during the repair")

// Repair replaces the damaged ranges of a log with the batches of other replicas, and returns
// their number. Each segment is copied with its patches and then renamed, so a failure at any
// point leaves every intact record in place. One Repair of a log runs at a time.
func (s *Store) Repair(ctx context.Context, l *Log, sources []Source) (repaired int, err error) {
	discardPath := filepath.Join(l.Path(), discardFile)
	_, noDiscard := l.fs.Stat(discardPath)
	var bases []int64
	l.mu.Lock()
	for _, s := range l.segments {
		if len(l.damage.ranges[s]) > 0 {
			bases = append(bases, s.Base)
		}
	}
	l.mu.Unlock()
	for _, base := range bases {
		r := &repair{store: s, discard: noDiscard == nil}
		err = cmp.Or(err, r.run(ctx, l, base, sources))
		repaired += r.repaired
	}
	if err == nil && noDiscard == nil {
		err = durable.Remove(l.fs, discardPath)
	}
	return repaired, err
}

// repair is the repair of one segment.
type repair struct {
	*inspection
	store    *Store
	discard  bool
	staged   *scratch
	patches  []patch
	repaired int
}

func (r *repair) run(ctx context.Context, l *Log, base int64, sources []Source) (err error) {
	if r.inspection, err = l.openInspection(base); err != nil {
		return err
	}
	defer r.file.Release()
	if r.staged, err = r.createScratch(".patch"); err != nil {
		return err
	}
	defer r.staged.remove()
	missing := r.fetchPatches(ctx, sources)
	if len(r.patches) == 0 {
		return missing
	}
	if err := r.closeSegment(); err != nil {
		return err
	}
	if err := l.writeFailed(r.rewrite(ctx)); err != nil {
		return err
	}
	for _, p := range r.patches {
		event, text := l.log.Error(), "discarded damaged records as requested"
		if !p.discarded {
			event, text = l.log.Info(), "repaired damaged records"
			r.repaired++
		}
		event.Str("path", l.Path()).Int64("from", p.From).Int64("to", p.To).Str("reason", p.Reason).Msg(text)
	}
	return missing
}

// fetchPatches stages what it can, and returns the error of the first range that remains.
func (r *repair) fetchPatches(ctx context.Context, sources []Source) (missing error) {
	for _, bad := range r.known {
		p, err := r.fetchPatch(ctx, bad, sources)
		switch {
		case err == nil, ctx.Err() != nil:
		case bad.Suspected:
			r.dismiss(bad, err)
			continue
		case r.discard:
			p = patch{Range: bad, at: r.staged.size, after: bad.From, discarded: true}
			err = r.pad(&p)
		}
		if missing = cmp.Or(missing, err); err == nil {
			r.patches = append(r.patches, p)
		}
	}
	return missing
}

// dismiss makes a suspected range readable again. The next scrub asks anew.
func (r *repair) dismiss(bad damage.Range, cause error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if cause != errHarmless {
		l.log.Warn().Err(cause).Str("path", l.path).Int64("from", bad.From).Int64("to", bad.To).Str("reason", bad.Reason).
			Msg("log may be damaged, but no other replica confirms it")
	}
	l.damage.ranges[r.segment] = slices.DeleteFunc(slices.Clone(l.damage.ranges[r.segment]), func(other damage.Range) bool { return other == bad })
}

// closeSegment stops appends to the segment, and syncs the log: the patches may lack
// records that later ones replace.
func (r *repair) closeSegment() (err error) {
	l := r.log
	l.mu.Lock()
	if !r.currentLocked() || l.cutting {
		err = errChanged
	} else if r.segment == l.activeLocked() {
		err = l.rollLocked(appendSet{first: l.leo, next: l.leo})
	}
	if err == nil {
		r.scan.End, r.scan.To = r.segment.Size, l.endLocked(l.segmentIndexLocked(r.segment.Base))
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.Flush(math.MaxInt64)
}

// rewrite copies the segment with its patches, scans the copy and installs it.
func (r *repair) rewrite(ctx context.Context) error {
	l := r.log
	var parts []io.Reader
	old := pacedFile{r.scan.File, func(int) error { return ctx.Err() }}
	position, size := int64(0), r.scan.End
	for _, p := range r.patches {
		parts = append(parts, io.NewSectionReader(old, position, p.Start-position), io.NewSectionReader(r.staged.file, p.at, p.size))
		position, size = p.End, size+p.size-(p.End-p.Start)
	}
	if size > math.MaxInt32 {
		return fmt.Errorf("the repaired segment would have %d bytes, more than the maximum; reassign this replica", size)
	}
	if err := l.owner.admit(size, true); err != nil {
		return err
	}
	out, err := r.createScratch(".repaired")
	if err != nil {
		return err
	}
	defer out.remove()
	if _, err := io.Copy(out, io.MultiReader(append(parts, io.NewSectionReader(old, position, r.scan.End-position))...)); err != nil {
		return err
	}
	if err := out.file.Sync(); err != nil {
		return err
	}
	fresh, interval, scan := segment.New(r.scan.Base, l.now()), l.Config().IndexIntervalBytes, r.scan
	scan.File, scan.End, scan.Limit = out.file, out.size, scan.To
	scan.Intact = func(b batch.Batch, position int64) bool {
		indexBatch(fresh, b, position, interval)
		return true
	}
	left, err := findDamage(scan)
	if err != nil {
		return err
	}
	fresh.Size, fresh.Next = out.size, scan.To
	fresh.IndexMaxTimestamp()
	if err := r.install(out, fresh, left); err != nil {
		return err
	}
	if left.transactional && len(l.Damage()) == 0 {
		_, err = l.abortedBetween(scan.Base, scan.To) // it rebuilds the transaction indexes
	}
	return err
}

// install replaces the segment. Until damageFile is updated, a start rebuilds what is derived
// from it.
func (r *repair) install(out *scratch, fresh *segment.Segment, left findings) error {
	l := r.log
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	current := r.currentLocked()
	if current {
		// The patches can hold records that were compacted away here.
		l.truncateCompactionLocked(r.patches[0].From)
		r.confirmPatchedLocked()
	}
	l.mu.Unlock()
	if !current {
		return errChanged
	}
	if err := errors.Join(r.store.checkpointCleaner(l.owner), l.saveDamage(math.MaxInt64), r.keepDiscarded()); err != nil {
		return err
	}
	l.mu.Lock()
	err := r.replaceLocked(out, fresh, left)
	if err != nil {
		err = l.failLocked(fmt.Errorf("install repaired segment %d of %s: %w", fresh.Base, l.path, err))
	}
	aborted := fresh.Aborted
	l.mu.Unlock()
	if err != nil {
		return err
	}
	err = segment.WriteIndexFiles(l.fs, l.path, fresh.Base, fresh.Offsets.Heap, fresh.Times.Heap, aborted)
	if err = cmp.Or(l.fs.SyncDir(l.path), err); err != nil {
		return err
	}
	l.mu.Lock()
	fresh.MarkSealed()
	l.mu.Unlock()
	return l.saveDamage(math.MaxInt64)
}

// confirmPatchedLocked marks the suspected ranges for which there is a patch as damaged.
func (r *repair) confirmPatchedLocked() {
	ranges := slices.Clone(r.log.damage.ranges[r.segment])
	for i, bad := range ranges {
		ranges[i].Suspected = bad.Suspected && !slices.ContainsFunc(r.patches, func(p patch) bool { return p.Range == bad })
	}
	r.log.damage.ranges[r.segment] = ranges
}

func (r *repair) replaceLocked(out *scratch, fresh *segment.Segment, left findings) error {
	l := r.log
	if err := segment.RemoveIndexFiles(l.fs, l.path, fresh.Base); err != nil {
		return err
	}
	if err := l.fs.Rename(filepath.Join(l.path, out.name), l.file(fresh.Base, segment.LogSuffix)); err != nil {
		return err
	}
	r.segment.Close()
	l.segments[l.segmentIndexLocked(fresh.Base)] = fresh
	l.swaps.Add(1)
	l.setDamageLocked(fresh, left)
	if fresh.Base < l.damage.replayedTo && l.damage.replayedFrom < fresh.Next {
		return l.rederiveLocked(fresh.Base)
	}
	// A patch can have aborted records that the cleaner had dropped from the transaction indexes.
	l.auditBelow = l.leo
	l.replays++
	return nil
}

// keepDiscarded saves the discarded bytes in .corrupt files.
func (r *repair) keepDiscarded() error {
	size, err := r.file.Size()
	for _, p := range r.patches {
		if end := min(p.End, size); err == nil && p.discarded && p.Start < end {
			_, err = r.log.saveCorrupt(r.scan.File, r.scan.Base, p.Start, end)
		}
	}
	return err
}

// scratch is a temporary file in a log's directory. Any start removes it, Kafka's too.
type scratch struct {
	log  *Log
	name string
	file *segment.Handle
	size int64
}

func (r *repair) createScratch(kind string) (*scratch, error) {
	l, name := r.log, segment.FileName(r.scan.Base, kind+segment.DeletedSuffix)
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	file, err := l.fs.Create(filepath.Join(l.path, name))
	if err != nil {
		return nil, l.writeFailed(err)
	}
	return &scratch{log: l, name: name, file: segment.NewHandle(file)}, nil
}

func (s *scratch) Write(p []byte) (int, error) {
	if err := s.log.owner.admit(int64(len(p)), true); err != nil {
		return 0, err
	}
	if _, err := s.file.WriteAt(p, s.size); err != nil {
		return 0, s.log.writeFailed(err)
	}
	s.log.owner.appended(int64(len(p)))
	s.size += int64(len(p))
	return len(p), nil
}

func (s *scratch) remove() {
	s.file.Release()
	s.log.syncing.Lock()
	defer s.log.syncing.Unlock()
	_ = durable.Remove(s.log.fs, filepath.Join(s.log.path, s.name)) // or the next start does
}
