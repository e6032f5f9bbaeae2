package backup

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// maxRuns limits the objects of one partition in a round.
const maxRuns = 256

// plan is what a round uploads of a partition.
type plan struct {
	cut   *cut
	sizes sizes
	// next has the extents that stay, which the runs continue.
	next  point.Partition
	runs  []*storage.Export
	merge merge
	// useful is the offset that the uploads must pass to improve on the previous point.
	useful int64

	lostRecords, wantsRecopy bool
	pieces                   []*piece
	err                      error
}

var errRecopying = errors.New("its compacted log is being copied as a whole")

// plan opens the files of what the previous point lacks.
func (r *round) plan(c *cut, s sizes) *plan {
	p := &plan{cut: c, sizes: s, next: point.Partition{Start: c.start, From: c.start, End: c.end}}
	if r.Excluded[c.TopicID] {
		p.next.Start, p.next.From = c.end, c.end
		return p
	}
	if m := c.manifest; m != nil && m.End > c.start && len(m.Segments) > 0 {
		p.next.Start, p.next.From, p.next.Manifest, p.next.ManifestBytes = max(c.start, m.LogStartOffset), m.End, new(m.ID), m.Bytes()
	}
	if p.next.From > c.end {
		p.err = errLogChanged
		return p
	}
	p.inherit(r.previous.Partition(c.TopicID, c.Index), r.Lost)
	if c.recopied != nil {
		p.inherit(*c.recopied, nil)
	}
	if p.err = p.open(moment{r.TimeMs, r.previous.ID.TimeMs, r.Thinned}); p.err == nil {
		p.err = p.makePieces()
	}
	if errors.Is(p.err, protocol.ErrOffsetOutOfRange) {
		p.err = fmt.Errorf("records have left the broker before they were copied: %w", p.err)
	}
	if p.err != nil {
		p.setRuns(nil)
	}
	return p
}

// compacted reports whether the cleaner can have changed the log.
func (p *plan) compacted() bool {
	return p.cut.Config.Log.Compaction.Enabled || p.cut.Log.CompactionState().FirstDirtyOffset > p.cut.Log.LocalLogStartOffset()
}

// inherit keeps the extents of an earlier backup that still belong to the log.
func (p *plan) inherit(old point.Partition, lost []point.Object) {
	c, kept := p.cut, point.Above(old.Extents, p.next.From)
	all := len(kept)
	// Logs with the same leader epoch at an offset have the same records up to it (KIP-101).
	for n := all; n > 0 && !c.has(kept[n-1]); n-- {
		kept = kept[:n-1]
	}
	lostEnd := len(kept) < all || (old.End > c.end && old.End > old.Start)
	p.lostRecords = p.lostRecords || ((lostEnd || c.hasSkipped(old)) && !c.Config.UncleanElections)
	if i := slices.IndexFunc(kept, func(e point.Extent) bool { _, found := slices.BinarySearch(lost, e.Object); return found }); i >= 0 {
		kept = kept[:i]
	}
	switch {
	case len(kept) < all && p.compacted():
		kept = nil // the dropped records may have replaced earlier ones
	case old.From <= p.next.From:
	case len(kept) == all && all > 0 && old.Manifest == nil && p.next.Manifest == nil && !c.Log.IsOnlyReplica():
		p.next.Start, p.next.From = old.From, old.From // this leader has yet to learn the log start offset
	default:
		kept = nil
	}
	p.next.Extents, p.next.CopiedMs = slices.Clip(kept), old.CopiedMs
}

// has reports whether an extent's last record is from the log's history, or has just been deleted.
func (c *cut) has(e point.Extent) bool {
	return e.End <= c.end && (c.Log.EpochFor(e.End-1) == e.Epoch || e.End <= c.Log.LogStartOffset())
}

// hasSkipped reports whether the log begins after records of an earlier backup only because their files are missing.
func (c *cut) hasSkipped(old point.Partition) bool {
	from, to := c.Log.Skipped()
	return max(from, old.Start) < min(to, old.End, c.start)
}

// after returns the offset that follows a number of the extents.
func (p *plan) after(extents int) int64 {
	if extents == 0 {
		return p.next.From
	}
	return p.next.Extents[extents-1].End
}

// open chooses the batches to upload: the new ones, those and some to merge, or a whole compacted log.
func (p *plan) open(now moment) error {
	extents := p.next.Extents
	p.useful = p.after(len(extents))
	complete, err := p.openIncrement(p.useful)
	if err != nil {
		return err
	}
	newBytes := totalBytes(p.runs)
	p.merge, p.wantsRecopy = p.sizes.appendOnly(extents, newBytes), !complete
	if m := p.sizes.merge(extents, newBytes, now); complete && m.keep == len(extents) {
		p.merge = m
	} else if complete {
		// If the older records cannot be read, the backup keeps its own.
		if merged, err := p.openIncrement(p.after(m.keep)); merged {
			p.merge, p.next.Extents = m, slices.Clip(extents[:m.keep])
		} else {
			p.wantsRecopy = err == nil
		}
	}
	if !p.wantsRecopy && !p.compacted() {
		return nil
	}
	size := p.cut.Log.Size()
	switch p.wantsRecopy = p.wantsRecopy || point.Bytes(extents) > 2*size+p.sizes.tiny(); {
	case p.wantsRecopy && size <= p.sizes.object():
		err := p.openWhole(now.timeMs)
		if !complete {
			return err
		}
	case !complete:
		return errRecopying
	}
	return nil
}

// openIncrement opens the batches from an offset on, unless the cleaner has removed any record there.
// That could be a tombstone or a marker for records that the backup has.
func (p *plan) openIncrement(from int64) (complete bool, _ error) {
	if from == p.next.End {
		return true, nil
	}
	runs, err := p.cut.Log.ExportRuns(from, p.next.End, p.sizes.object(), maxRuns)
	complete = len(runs) > 0
	for i := 0; i < len(runs) && complete && p.compacted(); i++ {
		complete, err = runs[i].HasAllOffsets()
	}
	if !complete {
		storage.ReleaseAll(runs)
		return false, err
	}
	p.setRuns(runs)
	return true, nil
}

// openWhole replaces all extents with the log as it is now.
func (p *plan) openWhole(nowMs int64) error {
	p.wantsRecopy = false
	runs, err := p.cut.Log.ExportRuns(p.next.From, p.next.End, p.sizes.object(), math.MaxInt)
	if err == nil {
		p.setRuns(runs)
		p.next.Extents, p.next.CopiedMs, p.useful = nil, nowMs, p.next.End
		p.merge = merge{shared: totalBytes(runs) < p.sizes.own(), level: agedLevel}
	}
	return err
}

func (p *plan) setRuns(runs []*storage.Export) {
	storage.ReleaseAll(p.runs)
	p.runs, p.pieces = runs, nil
}

func totalBytes(runs []*storage.Export) (total int64) {
	for _, run := range runs {
		total += run.Bytes
	}
	return total
}

func (p *plan) makePieces() error {
	for _, run := range p.runs {
		e := point.Extent{Base: run.Base, End: run.End, Epoch: p.cut.Log.EpochFor(run.End - 1), Shared: p.merge.shared}
		if e.Shared {
			e.Level = p.merge.level
		}
		p.pieces = append(p.pieces, &piece{run: run, extent: e, err: errCatchingUp})
	}
	return p.cut.checkUnchanged()
}

// outcome returns the partition with the pieces up to the first that has failed. It returns nil if
// that is no better than the previous point.
func (p *plan) outcome() (*point.Partition, error) {
	if p.err != nil {
		return nil, p.err
	}
	var err error
	for _, piece := range p.pieces {
		if err = piece.err; err != nil {
			break
		}
		p.next.Extents = append(p.next.Extents, piece.extent)
	}
	if end := p.after(len(p.next.Extents)); len(p.pieces) > 0 && end < p.next.End {
		p.next.End, err = end, cmp.Or(err, errCatchingUp)
		if end <= p.useful {
			return nil, err
		}
	}
	return &p.next, err
}
