package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

// errSuperseded ends a pass whose segments were truncated or deleted, or whose topic is no
// longer compacted.
var errSuperseded = errors.New("the log changed during the cleaning")

const (
	// extraPassPause, times the duration of a pass, is the pause before one that only removes
	// tombstones or serves another replica. It bounds their share of the cleaner's time.
	extraPassPause = 10
	// writeOutStep is how much output is handed to the disk at a time, so that the final
	// sync does not delay the appends of other logs.
	writeOutStep = 4 << 20
)

// cleaning is a Log during one pass. It implements cleaner.Log. The pass takes no lock while
// it reads and writes; it finds out at its next step that the log has changed.
type cleaning struct {
	log         *Log
	truncations int
	planned     time.Time // from which the delete horizon counts
	// floor is how many bytes an early pass must leave free for producers. It is 0 for other passes.
	floor int64

	// The cleaned segment, if one is being written.
	file *segment.Handle
	base int64
	size int64
}

// clean runs a pass if one is due. Only one goroutine cleans a log at a time.
func (l *Log) clean(ctx context.Context, highWatermark func() int64, r cleaner.Resources) (result cleaner.Result, ran bool, err error) {
	// The high watermark is read second, so a truncation that outdates it is noticed.
	l.mu.Lock()
	c, began := &cleaning{log: l, truncations: l.compaction.truncations}, l.now()
	l.mu.Unlock()
	d, err := l.dirtiness(highWatermark())
	if err != nil || !d.due {
		return result, false, err
	}
	// A record may only replace another once it is durable itself. The same goes for the marker
	// that commits or aborts it, which may lie anywhere beyond the records that the pass may clean.
	if err := l.Flush(l.LEO()); err != nil {
		return result, false, err
	}
	var free int64
	if d.isEarly {
		c.floor, free = l.owner.producersFloor(), l.owner.SpaceStatus().FreeBytes
	}
	plan, result, err := c.run(ctx, d, r)
	if _, failedIO := errors.AsType[*fs.PathError](err); segment.IsDamage(err) || (failedIO && !isFull(err)) {
		err = l.readFailed(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cmp.Or(c.checkLocked(), err); err != nil {
		l.compaction.markers = markerExpiry{}
		if errors.Is(err, errNoEarlyRoom) { // the log is not uncleanable, and its ordinary pass must not be delayed
			l.compaction.tooLittleSpace, l.compaction.misfitAt = free, l.now()
			return result, false, nil
		}
		return result, false, err
	}
	state := &l.compaction
	state.tooLittleSpace = 0
	if l.opts.internalTopic {
		state.markers = state.markers.after(plan, result, c.planned, l.now())
	}
	state.firstDirty, state.earliestHorizon = result.FirstDirty, result.EarliestHorizon
	state.unfinished, state.usedPermit = plan.End, plan.Permit
	state.notBefore = l.now().Add(extraPassPause * l.now().Sub(began))
	return result, true, nil
}

// run plans and runs a pass. If that finds a wrong transaction index, run has the index rebuilt and starts over once.
func (c *cleaning) run(ctx context.Context, d dirtiness, r cleaner.Resources) (cleaner.Plan, cleaner.Result, error) {
	for audited := false; ; audited = true {
		plan := c.plan(d)
		result, err := cleaner.Clean(ctx, c, plan, r)
		c.discard()
		if _, wrong := errors.AsType[*producer.Mismatch](err); !wrong || audited {
			return plan, result, err
		}
		c.log.mu.Lock()
		c.log.compaction.markers = markerExpiry{} // as after any failed pass
		c.log.mu.Unlock()
		for _, s := range plan.Segments {
			_, err := c.log.abortedBetween(s.Base, s.End)
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return plan, result, err
			}
		}
	}
}

func (c *cleaning) plan(d dirtiness) cleaner.Plan {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	c.planned = l.now()
	plan := cleaner.Plan{
		FirstDirty: d.firstDirty, End: d.end, LogStart: l.localStartLocked(), LogEnd: l.leo,
		DeleteHorizon: l.cfg.Compaction.deleteHorizon(c.planned), Permit: l.compaction.permit, Producers: l.producers.LastBatches(),
		SegmentBytes: l.cfg.SegmentBytes, IndexBytes: l.cfg.SegmentIndexBytes, IndexInterval: l.cfg.IndexIntervalBytes,
	}
	if plan.Permit.Early && l.compaction.markers.isDue(plan.Permit.TimeMs) {
		plan.MarkerLeadMs = l.compaction.markers.leadMs
	}
	for i, s := range l.segments[:len(l.segments)-1] {
		if s.Base < d.end {
			plan.Segments = append(plan.Segments, cleaner.Segment{Base: s.Base, End: l.endLocked(i), Size: s.Size})
		}
	}
	return plan
}

func (c *cleaning) checkLocked() error {
	l := c.log
	if l.closed || l.cutting || l.compaction.truncations != c.truncations || !l.cfg.Compaction.Enabled {
		return errSuperseded
	}
	return cmp.Or(l.usableLocked(), l.damageErrLocked())
}

// findLocked returns the index of a segment of the plan. Without a truncation, only
// retention can have removed it.
func (c *cleaning) findLocked(base int64) (int, error) {
	i := c.log.segmentIndexLocked(base)
	if err := c.checkLocked(); err != nil || i >= 0 {
		return i, err
	}
	return i, fmt.Errorf("%w: %w", errSuperseded, cleaner.ErrDeleted)
}

func (c *cleaning) find(base int64) (int, error) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.findLocked(base)
}

// Hold implements cleaner.Log.
func (c *cleaning) Hold(base int64) error {
	if err := c.release(); err != nil {
		return err
	}
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	i, err := c.findLocked(base)
	if err == nil {
		l.held = l.segments[i]
	}
	return err
}

// release ends a Hold, and deletes the segments that it has kept.
func (c *cleaning) release() error {
	l := c.log
	l.mu.Lock()
	held := l.held != nil
	l.held = nil
	l.mu.Unlock()
	if !held {
		return nil
	}
	_, err := l.DeleteSegmentsBelowStart()
	return err
}

// Open implements cleaner.Log.
func (c *cleaning) Open(s cleaner.Segment) (in cleaner.Input, err error) {
	l := c.log
	if in.Aborted, err = l.searchAborted(s.Base, s.End); err != nil {
		return in, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i, err := c.findLocked(s.Base)
	if err != nil {
		return in, err
	}
	if in.File, err = l.openLocked(l.segments[i]); err == nil {
		in.Dir = l.path
		in.File.Retain()
	}
	return in, err
}

// Walk implements cleaner.Log.
func (c *cleaning) Walk(from int64, visit func(batch.Batch) bool) error {
	l := c.log
	return l.walkFailed(segment.Source(l.openSegment).WalkIntact(from, l.LEO(), func(b batch.Batch) error {
		if !visit(b) {
			return io.EOF
		}
		return nil
	}))
}

// swap names the files of the cleaned segment. The caller holds syncing, because a deleted
// log's directory is renamed and a new topic can take its name.
func (c *cleaning) swap() segment.Swap {
	return segment.Swap{FS: c.log.fs, Dir: c.log.Path(), Base: c.base}
}

// Create implements cleaner.Log.
func (c *cleaning) Create(base int64) (io.Writer, error) {
	c.log.syncing.Lock()
	defer c.log.syncing.Unlock()
	if _, err := c.find(base); err != nil {
		return nil, err
	}
	c.base, c.size = base, 0
	file, err := c.swap().Create()
	if err != nil {
		return nil, err
	}
	c.file = segment.NewHandle(file)
	return c, nil
}

var errNoEarlyRoom = errors.New("the cleaned copy of a segment would leave producers no space")

// Write appends to the cleaned segment. It may use half of the volume's reserve, since cleaning is how a
// compacted topic frees space. An early pass stops before producers would be refused.
func (c *cleaning) Write(p []byte) (int, error) {
	if _, err := c.find(c.base); err != nil {
		return 0, err
	}
	if c.floor > 0 && !c.log.owner.fitsAbove(c.floor, int64(len(p))) {
		return 0, errNoEarlyRoom
	}
	if err := c.log.owner.admit(int64(len(p)), c.log.brokerWriter()); err != nil {
		return 0, err
	}
	n, err := c.file.WriteAt(p, c.size)
	c.log.owner.appended(int64(n))
	c.log.opts.sharedFlusher.AddBacklog(n)
	if c.size += int64(n); c.size%writeOutStep < int64(n) {
		_ = c.file.Advise(func(f vfs.Cached) error { return f.WriteOut(c.size) }) // the sync reports errors
	}
	return n, err
}

// discard ends a pass. It removes a cleaned segment that was not swapped in.
func (c *cleaning) discard() {
	defer func() { _ = c.release() }() // it is logged, or the log is closed
	if c.file == nil {
		return
	}
	c.log.syncing.Lock()
	defer c.log.syncing.Unlock()
	c.file.Release()
	c.file = nil
	// A leftover would make a start discard a later swap that is already half done.
	if c.log.Err() == nil {
		if err := c.swap().Discard(); err != nil {
			_ = c.log.fail(err) // it is logged
		}
	}
}

// Swap implements cleaner.Log.
func (c *cleaning) Swap(old []cleaner.Segment, cleaned *segment.Segment) error {
	if err := c.file.Sync(); err != nil {
		return err
	}
	deleted, err := c.replace(old, cleaned)
	for _, path := range deleted {
		err = errors.Join(err, durable.Remove(c.log.fs, path))
	}
	return err
}

// replace swaps the cleaned segment in and returns the files to remove. Appends and reads
// go on meanwhile: until its files have their names, the new segment is read through its
// open file and its indexes on the heap.
func (c *cleaning) replace(old []cleaner.Segment, cleaned *segment.Segment) ([]string, error) {
	l := c.log
	l.syncing.Lock()
	defer l.syncing.Unlock()
	first, err := c.find(c.base)
	if err != nil {
		return nil, err
	}
	swap := c.swap()
	if err := swap.WriteIndexes(cleaned); err != nil {
		return nil, err
	}
	if err := swap.Commit(); err != nil {
		return nil, l.fail(fmt.Errorf("commit cleaned segment %d of %s: %w", c.base, swap.Dir, err))
	}

	var bases []int64
	l.mu.Lock()
	for _, s := range l.segments[first : first+len(old)] {
		bases = append(bases, s.Base)
		s.Close()
	}
	cleaned.File, cleaned.Created, c.file = c.file, l.now(), nil
	l.segments = slices.Replace(l.segments, first, first+len(old), cleaned)
	l.assertOrderLocked()
	l.installing = cleaned
	l.swaps.Add(1)
	l.mu.Unlock()

	deleted, err := swap.Install(bases)
	for _, base := range bases[1:] {
		err = errors.Join(err, durable.Remove(l.fs, l.file(base, segment.SnapshotSuffix)))
	}
	if err != nil {
		return nil, l.fail(fmt.Errorf("swap in cleaned segment %d of %s: %w", c.base, swap.Dir, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	cleaned.MarkSealed()
	l.installing = nil
	return deleted, nil
}
