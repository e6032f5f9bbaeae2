package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// readOffsetCheckpoint reads a checkpoint of a log directory. The result is nil if the file is missing.
func readOffsetCheckpoint(fsys vfs.FS, path string) (map[protocol.TopicPartition]int64, error) {
	data, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	parse := checkpoint.ParseOffsets
	if isChecked(filepath.Base(path)) {
		parse = checkpoint.ParseChecked
	}
	offsets, err := parse(data)
	if err != nil {
		return nil, &FormatError{Path: path, Err: err}
	}
	return offsets, nil
}

// isChecked reports whether a checkpoint is one of klamm's copies with a checksum.
func isChecked(name string) bool {
	return name == sidefile.LogStarts.Name || name == sidefile.CleanerOffsets.Name
}

// writeCheckpoint replaces an offset checkpoint, durably.
func (d *Dir) writeCheckpoint(name string, offsets map[protocol.TopicPartition]int64) error {
	encode := checkpoint.AppendOffsets
	if isChecked(name) {
		encode = checkpoint.AppendChecked
	}
	return d.replaceFile(name, encode(nil, offsets))
}

// replaceFile durably sets the content of a file. Any error but a full volume fails the directory.
func (d *Dir) replaceFile(name string, data []byte) error {
	if err := d.Err(); err != nil {
		return err
	}
	err := durable.WriteFile(d.fs, filepath.Join(d.path, name), data)
	if err == nil {
		err = d.fs.SyncDir(d.path)
	}
	if err != nil {
		err = fmt.Errorf("write %s in %s: %w", name, d.path, err)
		// Where it is full, the file of before is there, and the next one may find space.
		if isFull(err) {
			return d.refused(err)
		}
		d.Fail(err)
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return nil
}

// saveLocked writes an offset checkpoint, unless the file has these offsets already.
func (d *Dir) saveLocked(name string, saved *map[protocol.TopicPartition]int64, offsets map[protocol.TopicPartition]int64) error {
	// Even without entries, klamm's copy of the log start offsets says that each log begins at 0.
	if maps.Equal(offsets, *saved) && (*saved != nil || name != sidefile.LogStarts.Name) {
		return d.Err()
	}
	if err := d.writeCheckpoint(name, offsets); err != nil {
		return err
	}
	*saved = offsets
	return nil
}

// saveHighWatermarks writes the high watermarks, whatever the file has.
func (d *Dir) saveHighWatermarks(offsets map[protocol.TopicPartition]int64) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	if err := d.writeCheckpoint(checkpoint.HighWatermarkFile, offsets); err != nil {
		return err
	}
	d.highWatermarks = offsets
	return nil
}

// hasHighWatermarks reports whether the file has exactly these high watermarks.
func (d *Dir) hasHighWatermarks(offsets map[protocol.TopicPartition]int64) bool {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	return maps.Equal(offsets, d.highWatermarks)
}

// raiseHighWatermark makes sure that the file says no less than offset of a partition.
func (d *Dir) raiseHighWatermark(tp protocol.TopicPartition, offset int64) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	if d.highWatermarks[tp] >= offset {
		return nil
	}
	offsets := map[protocol.TopicPartition]int64{tp: offset}
	for other, at := range d.highWatermarks {
		if other != tp {
			offsets[other] = at
		}
	}
	if err := d.writeCheckpoint(checkpoint.HighWatermarkFile, offsets); err != nil {
		return err
	}
	d.highWatermarks = offsets
	return nil
}

func (d *Dir) savedHighWatermark(tp protocol.TopicPartition) int64 {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	return d.highWatermarks[tp]
}

// applySaved adds what the checkpoints say of a log to its options.
func (d *Dir) applySaved(tp protocol.TopicPartition, opts *LogOptions) {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	opts.RecoveryPoint, opts.LogStartOffset = d.recoveryPoints[tp], d.logStarts[tp]
	opts.recordedStart = recordedOffset[recordedStart](d.decidedStarts, tp)
}

// recordedOffset returns a partition's offset in one of klamm's copies, or nil without that file.
func recordedOffset[Entry ~int64](offsets map[protocol.TopicPartition]int64, tp protocol.TopicPartition) *Entry {
	if offsets == nil {
		return nil
	}
	return new(Entry(offsets[tp]))
}

// checkpointsLocked are the checkpoints by file.
func (d *Dir) checkpointsLocked() map[string]*map[protocol.TopicPartition]int64 {
	return map[string]*map[protocol.TopicPartition]int64{
		checkpoint.RecoveryPointFile:  &d.recoveryPoints,
		checkpoint.LogStartOffsetFile: &d.logStarts,
		checkpoint.HighWatermarkFile:  &d.highWatermarks,
		checkpoint.CleanerFile:        &d.firstDirtyOffsets,
		sidefile.LogStarts.Name:       &d.decidedStarts,
		sidefile.CleanerOffsets.Name:  &d.checkedFirstDirty,
	}
}

// remembers tells whether a checkpoint names a partition.
func (d *Dir) remembers(tp protocol.TopicPartition) bool {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	for _, offsets := range d.checkpointsLocked() {
		if _, ok := (*offsets)[tp]; ok {
			return true
		}
	}
	return false
}

// forget takes partitions out of the checkpoints.
func (d *Dir) forget(gone func(protocol.TopicPartition) bool) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	for name, saved := range d.checkpointsLocked() {
		if !hasKey(*saved, gone) {
			continue
		}
		offsets := maps.Clone(*saved)
		maps.DeleteFunc(offsets, func(tp protocol.TopicPartition, _ int64) bool { return gone(tp) })
		if err := d.writeCheckpoint(name, offsets); err != nil {
			return err
		}
		*saved = offsets
	}
	return nil
}

func hasKey(offsets map[protocol.TopicPartition]int64, matches func(protocol.TopicPartition) bool) bool {
	for tp := range offsets {
		if matches(tp) {
			return true
		}
	}
	return false
}

// lowerCheckpoints makes sure that the recovery point, the high watermark and the first dirty
// offset of a log are not saved as more than offset.
func (d *Dir) lowerCheckpoints(tp protocol.TopicPartition, offset int64) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	for _, name := range []string{checkpoint.CleanerFile, checkpoint.RecoveryPointFile, checkpoint.HighWatermarkFile} {
		saved := d.checkpointsLocked()[name]
		if (*saved)[tp] <= offset {
			continue
		}
		offsets := maps.Clone(*saved)
		offsets[tp] = offset
		if err := d.writeCheckpoint(name, offsets); err != nil {
			return err
		}
		*saved = offsets
	}
	return nil
}
