package storage

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/durable"
	"github.com/klamm/klamm/storage/internal/producer"
	"github.com/klamm/klamm/storage/internal/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// loadSnapshotsLocked removes the snapshots of producers that nothing needs:
// those above the log end, and those at no segment's base but the newest.
func (l *Log) loadSnapshotsLocked() error {
	offsets, err := listSnapshots(l.fs, l.path)
	if err != nil {
		return err
	}
	if err := l.dropSnapshotsLocked(l.leo); err != nil {
		return err
	}
	offsets = slices.DeleteFunc(offsets, func(at int64) bool { return at > l.leo })
	for i, at := range offsets {
		j := l.segmentIndexLocked(at)
		if i == len(offsets)-1 || j >= 0 && l.segments[j].Base == at {
			continue
		}
		if err := durable.Remove(l.fs, l.file(at, segment.SnapshotSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// listSnapshots returns the offsets of the producer snapshots, ascending.
func listSnapshots(fsys vfs.FS, path string) ([]int64, error) {
	entries, err := fsys.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var offsets []int64
	for _, e := range entries {
		if at, ok := segment.ParseFileName(e.Name, segment.SnapshotSuffix); ok {
			offsets = append(offsets, at)
		}
	}
	return offsets, nil
}

// loadProducersLocked makes the state of the producers that before an offset.
func (l *Log) loadProducersLocked(offset int64) error {
	return l.replayProducersLocked(offset, offset, nil)
}

// replayProducersLocked makes the state of the producers that before end: from
// the newest snapshot that is not above from, and the batches behind it. For
// the segments in rebuilt the aborted transactions are noted too.
func (l *Log) replayProducersLocked(from, end int64, rebuilt map[*segment.Segment]bool) error {
	defer l.countProducersLocked()
	start, err := l.loadSnapshotLocked(from)
	if err != nil {
		return err
	}
	for i := max(l.segmentIndexLocked(start), 0); i < len(l.segments); i++ {
		s := l.segments[i]
		if l.endLocked(i) <= start || s.Base >= end {
			continue
		}
		if err := l.walkLocked(s, start, func(b batch.Batch, walk *segment.Scanner) error {
			if b.BaseOffset() >= end {
				return io.EOF
			}
			if b.LastOffset() < start || !b.HasProducerID() {
				return nil
			}
			return l.replayLocked(b, walk, s, rebuilt[s])
		}); err != nil {
			return err
		}
	}
	return nil
}

// replayLocked adds a batch that stands in the log to the producers' state.
func (l *Log) replayLocked(b batch.Batch, walk *segment.Scanner, s *segment.Segment, rebuilt bool) error {
	if b.IsControl() {
		whole, err := walk.Records(b)
		if err != nil {
			return err
		}
		b = whole
	}
	l.producers.Begin()
	if err := l.producers.Add(b, producer.FromLog); err != nil {
		return err
	}
	if aborted := l.producers.Commit(nil, l.now()); rebuilt {
		s.Aborted = append(s.Aborted, aborted...)
	}
	return nil
}

// loadSnapshotLocked loads the newest snapshot that is whole and not above an
// offset, and returns where it stands; the log start where there is none.
// Damaged ones are removed: the log has what they said.
func (l *Log) loadSnapshotLocked(from int64) (int64, error) {
	l.producers, l.snapshotAt = producer.NewState(), 0
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		if snap := l.snapshots[i]; snap.offset <= from {
			producers, err := producer.ParseSnapshot(snap.data)
			if err != nil {
				panic(fmt.Sprintf("storage: own snapshot %d of %s: %v", snap.offset, l.path, err))
			}
			l.takeProducers(producers, snap.offset)
			return snap.offset, nil
		}
	}
	offsets, err := listSnapshots(l.fs, l.path)
	if err != nil {
		return 0, err
	}
	for _, at := range slices.Backward(offsets) {
		if at > from {
			continue
		}
		path := filepath.Join(l.path, segment.FileName(at, segment.SnapshotSuffix))
		data, err := vfs.ReadFile(l.fs, path)
		if err != nil {
			return 0, err
		}
		producers, err := producer.ParseSnapshot(data)
		if err == nil {
			l.takeProducers(producers, at)
			return at, nil
		}
		l.log.Warn().Err(err).Str("path", path).Msg("producer snapshot is corrupt, using an older one")
		if err := durable.Remove(l.fs, path); err != nil {
			return 0, err
		}
	}
	return l.logStart, nil
}

func (l *Log) takeProducers(producers []producer.Entry, at int64) {
	now := l.now().UnixMilli()
	for _, p := range producers {
		if !p.Expired(now, l.cfg.ProducerIDExpirationMs) {
			p.SeenMs = now
			l.producers.Load(p)
		}
	}
	l.snapshotAt = at
}

// dropSnapshotsLocked removes the producer snapshots above an offset.
func (l *Log) dropSnapshotsLocked(offset int64) error {
	l.snapshots = slices.DeleteFunc(l.snapshots, func(s snapshot) bool { return s.offset > offset })
	offsets, err := listSnapshots(l.fs, l.path)
	if err != nil {
		return l.failLocked(err)
	}
	for _, at := range offsets {
		if at <= offset {
			continue
		}
		if err := durable.Remove(l.fs, l.file(at, segment.SnapshotSuffix)); err != nil {
			return l.failLocked(fmt.Errorf("remove producer snapshot %d in %s: %w", at, l.path, err))
		}
		l.dirDirty = true
	}
	return nil
}
