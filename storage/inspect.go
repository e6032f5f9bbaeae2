package storage

import (
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	// maxSuspected limits the suspected ranges of a segment.
	maxSuspected = 8
	// inspectionPause keeps readers that retry from causing continuous inspections.
	inspectionPause = 200 * time.Millisecond
)

// findings are the result of scanning a segment.
type findings struct {
	ranges        []damage.Range
	transactional bool
}

// findDamage runs a scan to its end.
func findDamage(scan damage.Scan) (f findings, err error) {
	intact := scan.Intact
	scan.Intact = func(b batch.Batch, position int64) bool {
		f.transactional = f.transactional || b.IsTransactional()
		return intact == nil || intact(b, position)
	}
	scan.Found = func(r damage.Range) bool {
		if !r.Suspected || len(f.ranges) < maxSuspected {
			f.ranges = append(f.ranges, r)
		}
		return true
	}
	err = scan.Run()
	return f, err
}

// scanLocked describes the scan of a whole segment that ends at an offset. It can run without mu.
func (l *Log) scanLocked(file io.ReaderAt, base, size, end int64) damage.Scan {
	epochs, saved, index := l.epochs.Entries, l.damage.saved, l.file(base, segment.IndexSuffix)
	orphans, firstDirty, localStart := l.damage.orphans, l.compaction.firstDirty, l.localStartLocked()
	suspectedEnds := l.damage.ends.gaps
	return damage.Scan{
		File: file, Base: base, End: size, From: base, To: end, Limit: end,
		Epoch: func(offset int64) int32 {
			if i := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start > offset }); i > 0 && offset < end {
				return int32(epochs[i-1].Epoch)
			}
			return -1
		},
		Gap: func(gap damage.Range, last bool) damage.Verdict {
			listed := slices.ContainsFunc(saved, func(r damage.Range) bool { return gap.From <= r.From && r.From < r.To && r.To <= gap.To })
			endIsLost := func() bool {
				return listsGap(saved, gap) || slices.Contains(orphans, gap.From) || indexesGap(l.fs, index, base, gap)
			}
			switch {
			case gap.To <= localStart:
				return damage.Harmless
			case listed, last && endIsLost():
				return damage.Damaged
			case last && listsGap(suspectedEnds, gap):
				return damage.Suspected
			case !last, gap.From < firstDirty, damage.ShowsCompaction(file, base, gap.Start):
				return damage.Harmless
			}
			return damage.Suspected
		},
	}
}

// listsGap reports whether a list of damage has any offset of a gap.
func listsGap(list []damage.Range, gap damage.Range) bool {
	return slices.ContainsFunc(list, func(r damage.Range) bool { return r.From < gap.To && gap.From < r.To && r.From < r.To })
}

// indexesGap reports whether an offset index ends with a batch that its segment has lost.
func indexesGap(fsys vfs.FS, path string, base int64, gap damage.Range) bool {
	file, err := fsys.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	last := make([]byte, segment.OffsetEntrySize)
	size, err := file.Size()
	if err != nil || size < int64(len(last)) {
		return false
	}
	n, _ := file.ReadAt(last, size-int64(len(last)))
	e := segment.DecodeEntry(last)
	return n == len(last) && e.Value > 0 && e.Value >= gap.Start && gap.From <= base+e.Key && base+e.Key < gap.To
}

// inspection is a segment that is read without locks, through a descriptor of its own.
type inspection struct {
	log         *Log
	segment     *segment.Segment
	file        *segment.Handle
	scan        damage.Scan
	sealed      bool // and not active
	truncations int
	known       []damage.Range // when it was opened
}

// openInspection opens the first segment from an offset on that should hold anything. It
// returns io.EOF if there is none. The caller releases the file.
func (l *Log) openInspection(offset int64) (*inspection, error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return nil, err
	}
	i := max(l.segmentIndexLocked(offset), 0)
	s, end, active := l.segments[i], l.endLocked(i), i == len(l.segments)-1
	if active {
		end = s.Next
	}
	if max(offset, s.Base) >= end {
		return nil, io.EOF
	}
	file, err := segment.OpenHandle(l.fs, l.file(s.Base, segment.LogSuffix), false)
	if err != nil {
		return nil, l.failLocked(err)
	}
	scan := l.scanLocked(damage.SkipBadSectors{File: file}, s.Base, s.Size, end)
	return &inspection{l, s, file, scan, s.Sealed && !active, l.damage.truncations, l.damage.ranges[s]}, nil
}

func (in *inspection) currentLocked() bool {
	return !in.log.closed && in.log.damage.truncations == in.truncations && in.log.hasSegmentLocked(in.segment)
}

// run scans the segment and records the result, unless the segment has changed meanwhile.
func (in *inspection) run() error {
	f, err := findDamage(in.scan)
	if err != nil {
		return err
	}
	l := in.log
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	// A slow scan must not undo what a later one has found.
	if in.currentLocked() && slices.Equal(in.known, l.damage.ranges[in.segment]) {
		put(&l.damage.inspected, in.scan.Base, true)
		l.setDamageLocked(in.segment, f)
	}
	return nil
}

// inspectLocked is for a walk under mu that has failed with err. It reports whether it has listed new damage, which
// the walk can skip. That damage may lie before the position of the error, because a wrong length misleads a walk.
func (l *Log) inspectLocked(err error) bool {
	base, _, ok := damagedSegment(err)
	if !ok || !l.opts.KeepDamage {
		return false
	}
	s := l.segments[l.segmentIndexLocked(base)]
	file, err := l.openLocked(s)
	if err != nil {
		return false
	}
	f, err := findDamage(l.scanLocked(file, s.Base, s.Size, max(s.Next, l.endLocked(l.segmentIndexLocked(s.Base)))))
	if err != nil {
		return false
	}
	before := l.damage.ranges[s]
	l.setDamageLocked(s, f)
	return !slices.Equal(before, l.damage.ranges[s])
}

// damagedSegment returns the place that an error names, if that is in a segment's log file.
func damagedSegment(err error) (base, position int64, ok bool) {
	bad, ok := errors.AsType[*segment.Damage](err)
	if !ok {
		return 0, 0, false
	}
	base, ok = segment.ParseFileName(filepath.Base(bad.Path), segment.LogSuffix)
	return base, bad.Position, ok
}

// inspectSoon has the segment of an error inspected, unless that damage is already listed.
func (l *Log) inspectSoon(err error) {
	base, position, ok := damagedSegment(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.segmentIndexLocked(base); ok && i >= 0 && l.skipDamageLocked(l.segments[i])(position) == position {
		l.inspectSoonLocked(base)
	}
}

func (l *Log) inspectSoonLocked(base int64) {
	if l.opts.Resume && !l.damage.requested[base] {
		l.requestRescanLocked(base)
	}
	put(&l.damage.requested, base, true)
	l.opts.health.add(l)
}

// inspectRequested runs the requested inspections and saves the list of damage.
func (l *Log) inspectRequested() {
	l.mu.Lock()
	requested := slices.Sorted(maps.Keys(l.damage.requested))
	l.mu.Unlock()
	for _, base := range requested {
		if in, err := l.openInspection(base); err == nil {
			_ = l.readFailed(in.run()) // it is logged
			in.file.Release()
		}
		l.mu.Lock()
		delete(l.damage.requested, base)
		l.mu.Unlock()
	}
	_ = l.saveSuspectedEnds() // An error is logged.
	// A start takes what is listed as synced. An error is logged, or means a full volume.
	if ranges := l.Damage(); len(ranges) == 0 || l.Flush(ranges[len(ranges)-1].To) == nil {
		l.syncing.Lock()
		defer l.syncing.Unlock()
		_ = l.saveDamage(math.MaxInt64)
	}
}

// health is the set of a store's logs that are damaged or wait for an inspection.
type health struct {
	wake chan struct{} // size 1: each round looks at all logs

	mu   sync.Mutex // a leaf
	logs map[*Log]bool
}

// add does nothing for a log outside a Store.
func (h *health) add(l *Log) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	put(&h.logs, l, true)
	wait.Signal(h.wake)
}

func (h *health) list() []*Log {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.logs))
}

// maybeRemove removes a log that needs no more attention.
func (h *health) maybeRemove(l *Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	remembered := len(l.damage.saved) + len(l.damage.ends.saved)
	if l.usableLocked() != nil || len(l.damageLocked())+len(l.damage.requested)+remembered+len(l.doubtfulRangeLocked()) == 0 {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.logs, l)
	}
}

// run inspects segments on request, until ctx ends.
func (h *health) run(ctx context.Context) {
	for {
		logs := h.list()
		for _, l := range logs {
			l.inspectRequested()
			h.maybeRemove(l)
		}
		if len(logs) > 0 && wait.Sleep(ctx, inspectionPause) && ctx.Err() == nil {
			continue
		}
		select {
		case <-h.wake:
		case <-ctx.Done():
			return
		}
	}
}

// DamagedLogs returns the online logs that have damaged ranges.
func (s *Store) DamagedLogs() []*Log {
	return slices.DeleteFunc(s.health.list(), func(l *Log) bool { return l.Err() != nil || len(l.Damage()) == 0 })
}
