package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"
	"sync"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// volumeSyncLogs is the number of changed logs from which a shutdown syncs their volume instead of
// each file. That also waits for the writes of other processes, which a few logs are not worth.
const volumeSyncLogs = 128

// closeParallel is how many logs of a directory are closed at a time. They wait
// for the disk, not for a processor, and a file system commits what is synced at
// the same time together.
const closeParallel = 16

// Close closes all logs in order and marks their directories clean for a
// broker of this epoch. highWatermarks are checkpointed. A directory where
// anything fails gets no mark, nor one that is out of service: its logs are checked
// at the next start.
func (s *Store) Close(epoch protocol.BrokerEpoch, highWatermarks iter.Seq2[protocol.TopicPartition, int64]) error {
	offsets := collect(highWatermarks)
	s.changing.all.Lock()
	defer s.changing.all.Unlock()
	s.mu.Lock()
	s.closed = true
	deleted := slices.Clone(s.deleted)
	s.mu.Unlock()
	for _, d := range deleted {
		d.close()
	}
	offline := map[*Dir]bool{} // since before, which was said then
	for _, d := range s.dirs {
		offline[d] = d.Err() != nil
	}
	var failed sync.Map // *Dir → error
	_ = inParallel(len(s.dirs), s.dirs, func(d *Dir) error {
		failed.Store(d, s.closeLogs(d))
		return nil
	})
	sorted := byDir(s, offsets)
	var errs []error
	for _, d := range s.dirs {
		if offline[d] {
			continue
		}
		first, _ := failed.Load(d)
		err, _ := first.(error)
		if err == nil {
			err = s.closeDir(d, epoch, sorted[d])
		}
		if isFull(err) && d.Err() == nil {
			s.log.Warn().Err(err).Str("path", d.path).Msg("log directory is too full to record a clean shutdown; the next start will check its logs")
			continue
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// closeDir syncs the names of a directory's logs, which are closed, writes its
// checkpoints, and then the mark.
func (s *Store) closeDir(d *Dir, epoch protocol.BrokerEpoch, highWatermarks map[protocol.TopicPartition]int64) error {
	if err := d.Err(); err != nil {
		return err
	}
	if err := d.syncNames(); err != nil {
		return err
	}
	if err := s.checkpointRecoveryPoints(d); err != nil {
		return err
	}
	if err := s.checkpointLogStarts(d); err != nil {
		return err
	}
	if highWatermarks != nil {
		if err := d.saveHighWatermarks(highWatermarks); err != nil {
			return err
		}
	}
	if !d.clean && len(s.unopenedIn(d)) > 0 {
		return nil // they still need their recovery
	}
	return d.markClean(epoch)
}

// closeLogs closes all logs of a directory, even if some fail. The caller syncs the directory.
func (s *Store) closeLogs(d *Dir) error {
	var logs []*Log
	changed := 0
	for _, l := range s.everyLog() {
		if l.owner != d {
			continue
		}
		logs = append(logs, l)
		if l.changed() {
			changed++
		}
	}
	together := d.volume != nil && d.volumeErr.Load() == nil && changed >= s.volumeSyncLogs
	var (
		mu     sync.Mutex
		staged []*stagedLog
		failed error
	)
	_ = inParallel(closeParallel, logs, func(l *Log) error {
		var pending *stagedLog
		err := l.close(func(w *flushWork) (err error) {
			w.parentLater = true
			if !together || !d.volumeContains(w.path, w.bases...) {
				return l.complete(w)
			}
			pending, err = l.stage(w)
			return err
		})
		mu.Lock()
		defer mu.Unlock()
		failed = cmp.Or(failed, err)
		if pending != nil {
			staged = append(staged, pending)
		}
		return nil
	})
	if len(staged) > 0 && d.Err() == nil {
		if err := s.commit(d, staged); err != nil {
			d.Fail(err)
			return d.Err()
		}
	}
	return failed
}

// changed reports whether closing the log has to sync its active segment or write its indexes.
func (l *Log) changed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usableLocked() == nil && (l.flushedTo < l.leo || !l.activeLocked().Sealed)
}

// volumeContains reports whether a sync of the volume covers some segments of a log. An operator may
// have linked a replica or a segment to another disk.
func (d *Dir) volumeContains(path string, bases ...int64) bool {
	return d.volume.Contains(path) && !slices.ContainsFunc(bases, func(base int64) bool {
		return !d.volume.Contains(filepath.Join(path, segment.FileName(base, segment.LogSuffix)))
	})
}

// stagedLog is a closed log that is not durable yet. Its derived files have temporary names.
type stagedLog struct {
	log   *Log
	files durable.Staged
	bases []int64 // of the segments with unsynced bytes
	to    int64   // the new recovery point
}

// stage writes the derived files, and syncs nothing. A start rebuilds those that find no space.
func (l *Log) stage(w *flushWork) (*stagedLog, error) {
	staged := &stagedLog{log: l, files: durable.Staged{FS: l.fs}, bases: w.bases, to: w.to}
	if err := l.writeDerived(&staged.files, w); err != nil && !canWait(err) {
		return nil, l.fail(err)
	}
	return staged, nil
}

// syncFiles does for one log what a sync of the volume does before the files get their names.
func (s *stagedLog) syncFiles() error {
	l := s.log
	for _, base := range s.bases {
		if err := durable.SyncFile(l.fs, l.file(base, segment.LogSuffix)); err != nil {
			return err
		}
	}
	return errors.Join(l.syncCreation(l.path, true), s.files.SyncFiles())
}

func (s *stagedLog) syncNames() error { return s.log.fs.SyncDir(s.log.path) }

// commit makes staged logs durable. Recovery trusts an index or a snapshot that it finds, so
// these get their names only after their content and the records are durable.
func (s *Store) commit(d *Dir, staged []*stagedLog) error {
	syncAll := func(syncOne func(*stagedLog) error) error {
		if s.syncVolume(d) == nil {
			return nil
		}
		return inParallel(closeParallel, staged, syncOne)
	}
	if err := syncAll((*stagedLog).syncFiles); err != nil {
		return err
	}
	if err := inParallel(closeParallel, staged, func(s *stagedLog) error {
		// A start rebuilds the files that have found no space, or were removed meanwhile.
		if err := s.files.Publish(); !isFull(err) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}); err != nil {
		return err
	}
	if err := syncAll((*stagedLog).syncNames); err != nil {
		return err
	}
	for _, s := range staged {
		s.log.mu.Lock()
		s.log.flushedTo = max(s.log.flushedTo, s.to)
		s.log.mu.Unlock()
	}
	return nil
}
