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

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/damage"
)

var errChanged = errors.New("the log changed during the repair")

// Repair replaces the damaged ranges of a log with the batches of other replicas, and returns
// their number. Each segment is copied with its patches and then renamed, so a failure at any
// point leaves every intact record in place. One Repair of a log runs at a time.
func (s *Store) Repair(ctx context.Context, l *Log, sources []Source) (repaired int, err error) {
	return s.RepairOrDiscard(ctx, l, sources, nil)
}

// RepairOrDiscard is Repair for a log of which an operator has given up some offsets. Where no source
// supplies one of those, empty batches and transaction markers replace the rest of its range, and the damaged bytes move to a
// .corrupt file. The ranges must begin and end between batches.
func (s *Store) RepairOrDiscard(ctx context.Context, l *Log, sources []Source, givenUp []DamagedRange) (repaired int, err error) {
	dir := l.Path()
	discard, _ := sidefile.DiscardDamage.Exists(l.fs, dir) // in doubt, nothing is given up
	l.setRepairFailed(false)
	err = l.deleteObsoleteDamage()
	for from := int64(0); ; {
		base, ok, splitErr := l.nextToRepair(from)
		err = cmp.Or(err, splitErr)
		if !ok {
			break
		}
		r := &repair{store: s, discardAll: discard, givenUp: givenUp, hadAllAborts: l.hasAllAborts()}
		failure := r.run(ctx, l, base, sources)
		from, repaired, err = base+1, repaired+r.repaired, cmp.Or(err, failure)
		if r.unfinished {
			from = base
		}
	}
	if errors.Is(err, errChanged) || errors.Is(err, errClosed) {
		return repaired, nil // whatever damage remains is still listed
	}
	l.setRepairFailed(err != nil && len(sources) > 0)
	l.maybeTrustAbortsAgain()
	if err == nil && discard {
		err = sidefile.DiscardDamage.RemoveUnsynced(l.fs, dir)
	}
	return repaired, err
}

// deleteObsoleteDamage removes the segments below a settled log start offset if the first is damaged. A repair would
// pad that segment, which could then pass for one that an operator has put back.
func (l *Log) deleteObsoleteDamage() error {
	if !l.isDamaged(l.firstBase()) || l.firstNeededOffset() < l.LocalLogStartOffset() {
		return nil
	}
	_, err := l.DeleteSegmentsBelowStart()
	return err
}

func (l *Log) setRepairFailed(failed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damage.repairFailed = failed
}

// AwaitsSegments reports whether the log has lost whole batches that Repair is expected to bring
// back without the help of replication. It is false after a Repair that failed, and for a compacted
// log, whose repair waits until the replica has caught up.
func (l *Log) AwaitsSegments() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.damage.ranges) > 0 && !l.damage.repairFailed && !l.cfg.Compaction.Enabled &&
		slices.ContainsFunc(l.damageLocked(), func(r damage.Range) bool { return !r.Suspected && r.Start == r.End })
}

// nextToRepair returns the first damaged segment whose base offset is at least from. Batches that
// are missing after a well-filled segment get a new one, because there can be any number of them.
func (l *Log) nextToRepair(from int64) (base int64, ok bool, _ error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.segments, func(s *segment.Segment) bool { return s.Base >= from && len(l.damage.ranges[s]) > 0 })
	if err := l.usableLocked(); err != nil || i < 0 {
		return 0, false, err
	}
	s := l.segments[i]
	ranges := l.damage.ranges[s]
	last := ranges[len(ranges)-1]
	isMissingEnd := !last.Suspected && last.Start >= s.Size && last.From != s.Base
	isHalfFull := s.Size >= int64(l.cfg.SegmentBytes)/2
	// A start recognizes the gap in the new segment by the saved list.
	if !isMissingEnd || !isHalfFull || !listsGap(l.damage.saved, last) || s == l.activeLocked() {
		return s.Base, true, nil
	}
	added, err := l.createLocked(last.From)
	if isFull(err) {
		return 0, false, l.owner.refused(err)
	} else if err != nil {
		return 0, false, l.failLocked(err)
	}
	last.Start, last.End = 0, 0
	s.Next, added.Next, added.Stale = last.From, last.To, true
	l.segments = slices.Insert(l.segments, i+1, added)
	l.assertOrderLocked()
	l.damage.ranges[s], l.damage.ranges[added] = ranges[:len(ranges)-1:len(ranges)-1], []damage.Range{last}
	l.damage.truncations++ // scans of the old extent are outdated
	l.swaps.Add(1)
	if len(ranges) > 1 {
		return s.Base, true, nil
	}
	return added.Base, true, nil
}

// repair is the repair of one segment.
type repair struct {
	*inspection
	store        *Store
	discardAll   bool // sidefile.DiscardDamage exists
	givenUp      []DamagedRange
	hadAllAborts bool // see Log.hasAllAborts
	staged       *scratch
	patches      []patch
	repaired     int
	// hasLearnedEpochs is set if the patches have added leader epochs to the log.
	hasLearnedEpochs bool
	// unfinished is set if the segment is full, and more batches are missing after it.
	unfinished bool
	// earlierBase is set if the segment is empty, and its first batch begins before it does.
	earlierBase *int64
}

func (r *repair) run(ctx context.Context, l *Log, base int64, sources []Source) (err error) {
	if r.inspection, err = l.openInspection(base); err == io.EOF {
		return errChanged
	} else if err != nil {
		return err
	}
	defer r.file.Release()
	if r.staged, err = r.createScratch(".patch"); err != nil {
		return err
	}
	defer r.staged.remove()
	r.staged.floor = l.owner.repairFloor()
	missing := r.fetchPatches(ctx, sources)
	if len(r.patches) == 0 && r.earlierBase != nil && base == l.firstBase() {
		return r.widenMissingStart(*r.earlierBase)
	}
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
		for _, lost := range p.discarded {
			l.log.Error().Str("path", l.Path()).Int64("from", lost.From).Int64("to", lost.To).Str("reason", p.Reason).
				Msg("discarded damaged records as requested")
		}
		for _, t := range p.markers {
			l.log.Warn().Str("path", l.Path()).Int64("producer_id", t.ProducerID).Int64("offset", t.FirstOffset).
				Bool("committed", t.isCommitted).
				Msg("ended a transaction whose marker may have been discarded")
		}
		r.unfinished = p.partial
		if p.partial {
			l.log.Info().Str("path", l.Path()).Int64("from", p.From).Int64("to", p.after).Msg("fetched missing records, continuing")
			continue
		}
		if len(p.discarded) == 0 {
			r.repaired++
			l.log.Info().Str("path", l.Path()).Int64("from", p.From).Int64("to", p.To).Str("reason", p.Reason).
				Msg("repaired damaged records")
		}
	}
	return missing
}

// fetchPatches stages what it can, and returns the error of the first range that remains.
func (r *repair) fetchPatches(ctx context.Context, sources []Source) (missing error) {
	for _, bad := range r.known {
		p, err := r.fetchPatch(ctx, bad, sources)
		// A source that has batches for a suspected range proves the damage, even if this volume has no room for them.
		sourceHasBatches := err == nil || lacksRoom(err)
		switch {
		case bad.Suspected && sourceHasBatches:
			r.confirm(bad)
		case err == nil, ctx.Err() != nil, errors.Is(err, errUnsettledStart):
		case bad.Suspected:
			missing = cmp.Or(missing, r.dismiss(bad, err))
			continue
		case r.discardAll && !lacksRoom(err):
			p = patch{Range: bad, at: r.staged.size, after: bad.From, discarded: []DamagedRange{{From: bad.From, To: bad.To}}}
			err = r.discard(&p, p.To)
		}
		missing = cmp.Or(missing, err)
		if err == nil {
			r.patches = append(r.patches, p)
		}
	}
	return missing
}

// lacksRoom reports whether a patch has failed on this volume, and not at its sources.
func lacksRoom(err error) bool { return errors.Is(err, errNoRepairRoom) || isFull(err) }

// confirm marks a suspected range as damaged, because another replica has batches for it. It stays
// so if the repair is interrupted or does not fit.
func (r *repair) confirm(bad damage.Range) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	ranges := slices.Clone(l.damage.ranges[r.segment])
	if i := slices.Index(ranges, bad); i >= 0 && r.currentLocked() {
		ranges[i].Suspected = false
		l.setDamageLocked(r.segment, findings{ranges: ranges})
	}
}

// dismiss makes a suspected range readable again. The next repair or scrub asks anew.
func (r *repair) dismiss(bad damage.Range, cause error) error {
	l := r.log
	// A scrub suspects a gap only at the end of a segment, so no append may follow it there.
	if cause != errHarmless && bad.Start == r.scan.End && !r.sealed {
		if err := r.closeSegment(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if cause != errHarmless {
		if l.awaitsAnswerLocked(bad, cause) {
			return nil
		}
		l.warnUnconfirmedLocked(bad, cause)
	}
	l.forgetSuspectedEndLocked(bad)
	l.damage.ranges[r.segment] = slices.DeleteFunc(slices.Clone(l.damage.ranges[r.segment]), func(other damage.Range) bool {
		return other == bad
	})
	return nil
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
	if err := l.owner.admitAbove(r.staged.floor, size); err != nil {
		return err
	}
	out, err := r.createScratch(".repaired")
	if err != nil {
		return err
	}
	defer out.remove()
	out.floor = r.staged.floor
	if _, err := io.Copy(out, io.MultiReader(append(parts, io.NewSectionReader(old, position, r.scan.End-position))...)); err != nil {
		return err
	}
	if last := r.patches[len(r.patches)-1]; last.partial {
		judge := r.scan.Gap
		r.scan.Gap = func(gap damage.Range, atEnd bool) damage.Verdict {
			if atEnd {
				return damage.Damaged
			}
			return judge(gap, atEnd)
		}
	}
	r.scan.Epoch = r.withPatchedEpochs(r.scan.Epoch)
	fresh, left, err := r.index(out, r.scan.Base)
	if err != nil {
		return err
	}
	if err := r.install(out, fresh, left); err != nil {
		return err
	}
	if left.transactional && len(l.Damage()) == 0 {
		_, err = l.abortedBetween(r.scan.Base, r.scan.To) // it rebuilds the transaction indexes
	}
	return err
}

// withPatchedEpochs returns the leader epochs that the log will have after learnEpochs. By its present epochs,
// the scan of the copy would suspect the repaired batches again.
func (r *repair) withPatchedEpochs(present func(offset int64) int32) func(offset int64) int32 {
	leo := r.log.LEO()
	return func(offset int64) int32 {
		epoch := present(offset)
		for _, p := range r.patches {
			if offset < p.To && p.mayLearnEpochs(leo) {
				epoch = max(epoch, int32(p.epochs.EpochFor(offset))) // Padding has the log's epoch, which can be later.
			}
		}
		return epoch
	}
}

// install replaces the segment. Until sidefile.Damage is updated, a start rebuilds what is derived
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
	if err := r.saveRecoveryPoint(); err != nil {
		return err
	}
	if err := errors.Join(r.store.checkpointCleaner(l.owner), l.saveDamage(math.MaxInt64), r.keepDiscarded()); err != nil {
		return err
	}
	// The epochs go first, because no later repair would learn them again after a crash.
	r.hasLearnedEpochs = r.learnEpochs()
	if r.hasLearnedEpochs {
		if err := l.writeFailed(l.writeEpochs()); err != nil {
			return err
		}
	}
	l.mu.Lock()
	err := r.replaceLocked(out, fresh, left)
	if err != nil {
		err = l.failLocked(fmt.Errorf("install repaired segment %d of %s: %w", fresh.Base, l.path, err))
	}
	l.mu.Unlock()
	if err == nil {
		err = l.seal(fresh)
	}
	if err == nil {
		err = l.writeFailed(l.writeEpochs())
	}
	if err != nil {
		return err
	}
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
	l.noteReindexedLocked(fresh)
	if r.hasLearnedEpochs {
		if err := l.prependEpochsLocked(); err != nil {
			return err
		}
		l.epochs.TruncateFromStart(l.decidedStartLocked())
	}
	if base, isDue := r.rederivesFromLocked(fresh); isDue {
		return l.rederiveLocked(base)
	}
	// A patch can have aborted records that the cleaner had dropped from the transaction indexes.
	l.auditBelow = l.leo
	l.replays++
	return nil
}

// rederivesFromLocked returns the segment from which the producer state must be derived anew, if there is one. After a
// discard, that waits for the remaining damage, because a replay would lose what is known of its markers.
// A patch of another leader epoch can have replaced the batches of a diverged end with those of other producers.
func (r *repair) rederivesFromLocked(fresh *segment.Segment) (base int64, isDue bool) {
	d := &r.log.damage
	hasDiscarded := slices.ContainsFunc(r.patches, func(p patch) bool { return len(p.discarded) > 0 })
	if hasDiscarded || r.hasLearnedEpochs || (fresh.Base < d.replayedTo && d.replayedFrom < fresh.Next) {
		d.outdated = append(d.outdated, fresh.Base)
	}
	mayWait := r.hadAllAborts && !slices.ContainsFunc(r.patches, func(p patch) bool { return p.hasFetched() })
	if len(d.outdated) == 0 || (mayWait && len(r.log.damageLocked()) > 0) {
		return 0, false
	}
	base, d.outdated = slices.Min(d.outdated), nil
	return base, true
}

// learnEpochs adds the leader epochs of the repaired batches. A log does not know those if its start
// has moved back, or if it has rebuilt its epochs from the intact batches.
func (r *repair) learnEpochs() (hasLearned bool) {
	l, epochs := r.log, &r.log.epochs
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range r.patches {
		seen := p.epochs.Entries
		unknown := slices.ContainsFunc(seen, func(e EpochEntry) bool { return epochs.EpochFor(e.Start) != e.Epoch })
		if unknown && p.mayLearnEpochs(l.leo) {
			epochs.Replace(p.From, p.fetchedTo, seen) // The patch says nothing about the rest of its range.
			epochs.TruncateFromStart(l.decidedStartLocked())
			hasLearned = true
		}
	}
	return hasLearned
}

func (l *Log) firstBase() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[0].Base
}

// keepDiscarded saves the discarded bytes in .corrupt files.
func (r *repair) keepDiscarded() error {
	size, err := r.file.Size()
	for _, p := range r.patches {
		if end := min(p.End, size); err == nil && len(p.discarded) > 0 && p.Start < end {
			_, err = r.log.saveCorrupt(r.scan.File, r.scan.Base, p.Start, end)
		}
	}
	return err
}
