package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// A replica keeps the records that it gives up in a stray directory of their own, which Kafka
// and older releases tolerate, and which outlives the replica. sidefile.Loss tells such a directory
// from a whole stray log.

// Loss describes records that a partition has lost, or may have.
type Loss struct {
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
	// From and To (exclusive) are the offsets. They are equal if only the start is known.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Expires lets ExpireLosses remove the copy of the records.
	Expires bool `json:"expires,omitempty"`
	// WithoutBroker is set if an operator has discarded damaged records that this broker may still have.
	WithoutBroker *protocol.NodeID `json:"withoutBroker,omitempty"`
}

// ErrCopyDoesNotFit says that a volume has no space for records that must be kept.
var ErrCopyDoesNotFit = fmt.Errorf("%w: no space for a copy", protocol.ErrKafkaStorageError)

// NoteLoss durably records a loss of which this replica has no records.
func (s *Store) NoteLoss(tp protocol.TopicPartition, l *Log, loss Loss) error {
	return s.writeLoss(tp, l, loss, func(string) error { return nil })
}

// KeepRecords durably copies a log from loss.From to its end, before the caller truncates it
// there. Whole segments are linked if the file system can do that, so the copy usually needs
// the space of at most one segment. The caller has stopped appending.
func (s *Store) KeepRecords(tp protocol.TopicPartition, l *Log, loss Loss) error {
	l.syncing.Lock() // nothing removes or replaces a segment meanwhile
	defer l.syncing.Unlock()
	return s.writeLoss(tp, l, loss, func(dir string) error {
		l.mu.Lock()
		first := l.segmentIndexLocked(loss.From)
		segments := slices.Clone(l.segments[max(first, 0):])
		l.mu.Unlock()
		for i, seg := range segments {
			// The truncation cuts the file of the first segment, and removes the others.
			if err := l.keepSegment(seg, loss.From, dir, i > 0 || first < 0); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeLoss builds the directory under a name that a start removes, and then renames it.
func (s *Store) writeLoss(tp protocol.TopicPartition, l *Log, loss Loss, addRecords func(dir string) error) error {
	if err := l.Err(); err != nil {
		return err
	}
	loss.Time = s.cfg.Now().UTC()
	note, err := json.Marshal(loss)
	if err != nil {
		return err
	}
	d, id := l.owner, protocol.NewUUID()
	tmp := filepath.Join(d.path, retiredDirName(tp, id, deleteDirSuffix))
	path := filepath.Join(d.path, retiredDirName(tp, id, strayDirSuffix))
	for _, step := range []func() error{
		func() error { return d.admitFiles(smallFilesBytes) },
		func() error { return s.fs.Mkdir(tmp) },
		func() error { return addRecords(tmp) },
		func() error {
			return durable.WriteFile(s.fs, filepath.Join(tmp, checkpoint.PartitionMetadataFile),
				checkpoint.FormatPartitionMetadata(l.TopicID()))
		},
		func() error { return sidefile.Loss.ReplaceUnsynced(s.fs, tmp, note) },
		func() error { return s.fs.SyncDir(tmp) },
		func() error { return s.fs.Rename(tmp, path) },
		func() error { return s.fs.SyncDir(d.path) },
	} {
		if err := step(); err != nil {
			_ = s.fs.RemoveAll(tmp) // or the next start does; the log still has the records
			var kind error = protocol.ErrKafkaStorageError
			if isFull(err) {
				kind = ErrCopyDoesNotFit
			}
			return fmt.Errorf("keep offsets from %d of %s in %s: %w: %w", loss.From, tp, d.path, kind, err)
		}
	}
	return nil
}

// keepSegment puts the batches of a segment that reach offset into dir.
func (l *Log) keepSegment(s *segment.Segment, offset int64, dir string, mayLink bool) error {
	l.mu.Lock()
	size, source := s.Size, l.file(s.Base, segment.LogSuffix)
	file, err := l.openLocked(s)
	if err == nil {
		file.Retain()
		defer file.Release()
	}
	index, indexErr := l.viewLocked(s, &s.Offsets, segment.IndexSuffix)
	l.mu.Unlock()
	var start segment.Entry // Without the index, the search for the batch reads the whole segment.
	if indexErr == nil {
		start, _, _ = index.Floor(segment.ByKey, offset-1-s.Base)
		index.Release()
	}
	if err != nil || size == 0 {
		return err
	}
	if mayLink && vfs.Link(l.fs, source, filepath.Join(dir, filepath.Base(source))) == nil {
		return l.writeFailed(file.Sync())
	}
	position, base := findBatch(file, start, s.Base, size, offset)
	if position == size {
		return nil
	}
	if err := l.admitFiles(size - position); err != nil {
		return err
	}
	f, err := l.fs.Create(filepath.Join(dir, segment.FileName(base, segment.LogSuffix)))
	if err != nil {
		return err
	}
	if err = copyBytes(f, io.NewSectionReader(file, position, size-position), size-position); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// findBatch returns the position and base offset of the first batch that reaches offset. It
// stops early at bytes that it cannot read, so that the copy includes them. start is an index
// entry of an earlier batch, or zero.
func findBatch(file io.ReaderAt, start segment.Entry, base, size, offset int64) (position, baseOffset int64) {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	walk := segment.Scanner{File: file, Base: base, End: size, Buffer: buf[:0]}
	if start.Value > 0 {
		if isRight, _ := walk.Jump(start); isRight {
			position = start.Value
		}
		walk.Position = position
	}
	for baseOffset = base; position < size; position = walk.Position {
		b, err := walk.Next()
		if err != nil || b.LastOffset() >= offset {
			break
		}
		baseOffset = b.NextOffset()
	}
	return position, baseOffset
}

// Losses returns the losses that the online log directories record, oldest first.
func (s *Store) Losses() ([]Stray, error) {
	strays, err := s.Strays()
	strays = slices.DeleteFunc(strays, func(stray Stray) bool { return stray.Loss == nil })
	slices.SortStableFunc(strays, func(a, b Stray) int { return a.Loss.Time.Compare(b.Loss.Time) })
	return strays, err
}

// The limits for losses that expire, in each log directory.
const (
	// KeptRetention is how long their records stay.
	KeptRetention = 7 * 24 * time.Hour
	// keptVolumeShare is the part of the volume that their records may take: a tenth.
	keptVolumeShare = 10
	// maxExpiringLosses is how many of them are remembered.
	maxExpiringLosses = 1000
)

// ExpireLosses enforces the limits for losses that expire, and returns the Losses afterwards.
// It removes the oldest records first. The loss itself stays listed.
func (s *Store) ExpireLosses() ([]Stray, error) {
	losses, err := s.Losses()
	errs, changed := []error{err}, false
	for _, d := range s.dirs {
		total := d.space.total.Load()
		var count int
		var bytes int64
		for _, stray := range slices.Backward(losses) {
			if !stray.Loss.Expires || filepath.Dir(stray.Path) != filepath.Clean(d.path) {
				continue
			}
			count, bytes = count+1, bytes+stray.RecordBytes
			isOld := s.cfg.Now().Sub(stray.Loss.Time) > KeptRetention
			exceedsShare := total > 0 && bytes > total/keptVolumeShare
			expired := isOld || exceedsShare || d.Full()
			switch {
			case count > maxExpiringLosses:
				errs, changed = append(errs, RemoveStray(s.fs, stray.Path)), true
			case expired && stray.RecordBytes > 0:
				s.log.Info().Str("path", stray.Path).Msg("removing kept records of a topic that allows unclean elections")
				errs, changed = append(errs, s.removeKeptRecords(stray.Path)), true
			}
		}
	}
	if changed {
		losses, err = s.Losses()
		errs = append(errs, err)
	}
	return losses, errors.Join(errs...)
}

func (s *Store) removeKeptRecords(dir string) error {
	entries, err := s.fs.ReadDir(dir)
	for _, base := range segment.Offsets(entries, segment.LogSuffix) {
		err = errors.Join(err, segment.RemoveFiles(s.fs, dir, base))
	}
	return err
}

// ReleaseLoss removes a loss that Losses has returned, with its records.
func (s *Store) ReleaseLoss(loss Stray) error { return RemoveStray(s.fs, loss.Path) }
