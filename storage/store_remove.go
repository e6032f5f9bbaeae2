package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// Delete removes logs from the store. It gives their directories -delete names, which are not
// opened at a start, and Run removes the directories after a delay. Topics with the same names can
// be created at once.
func (s *Store) Delete(tps ...protocol.TopicPartition) error {
	var errs []error
	renamed := map[*Dir]bool{}
	for _, tp := range tps {
		errs = append(errs, s.delete(tp, renamed))
	}
	for d := range renamed {
		errs = append(errs, d.syncNames())
	}
	s.signal()
	wait.Signal(s.logsChanged)
	return errors.Join(errs...)
}

// delete renames a partition's logs for their deletion. It adds the log directories that must be
// synced to the renamed set.
func (s *Store) delete(tp protocol.TopicPartition, renamed map[*Dir]bool) error {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	var errs []error
	l, future := s.take(tp)
	if found, err := s.retireUnopened(tp, deleteDirSuffix); found {
		errs = append(errs, err)
	} else if l == nil {
		errs = append(errs, fmt.Errorf("delete log of %s: %w", tp, protocol.ErrUnknownTopicOrPartition))
	}
	for _, l := range []*Log{l, future} {
		if l == nil || l.owner.Err() != nil {
			continue // a log in an offline directory is set aside when the directory is back
		}
		path, err := l.retire(tp, deleteDirSuffix)
		if isFull(err) { // there is no room for the longer name
			renamed[l.owner], errs = true, append(errs, s.fs.RemoveAll(l.Path()))
			continue
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		renamed[l.owner] = true
		s.deleteLater(l.owner, path, l.Config(), nil)
	}
	return errors.Join(errs...)
}

// take removes a partition's log and its future replica from the store's maps, and returns them.
func (s *Store) take(tp protocol.TopicPartition) (l, future *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, future = s.logs[tp], s.futures[tp]
	delete(s.logs, tp)
	delete(s.futures, tp)
	s.logCounts = nil
	return l, future
}

// SetAside renames a log that does not belong on this broker to a -stray directory, so that an
// operator can inspect it. The store never removes that directory.
func (s *Store) SetAside(tp protocol.TopicPartition) error { return s.SetAsideAll(tp) }

// SetAsideAll is like SetAside, but rewrites the checkpoints only once for all partitions.
func (s *Store) SetAsideAll(tps ...protocol.TopicPartition) error {
	if len(tps) == 0 {
		return nil
	}
	tps = slices.Compact(slices.SortedFunc(slices.Values(tps), protocol.TopicPartition.Compare))
	s.changing.lock(tps...)
	defer s.changing.unlock(tps...)
	taken, owners := map[protocol.TopicPartition][]*Log{}, map[*Dir]bool{}
	for _, tp := range tps {
		current, future := s.take(tp)
		for _, l := range []*Log{current, future} {
			if l != nil {
				taken[tp] = append(taken[tp], l)
				owners[l.owner] = true
			}
		}
	}
	errs := []error{s.forgetBeforeSetAside(owners)}
	for _, tp := range tps {
		found, err := s.retireUnopened(tp, strayDirSuffix)
		if !found && len(taken[tp]) == 0 {
			err = fmt.Errorf("rename stray log of %s: %w", tp, protocol.ErrUnknownTopicOrPartition)
		}
		errs = append(errs, err)
		for _, l := range taken[tp] {
			errs = append(errs, s.setAside(l, tp))
		}
	}
	wait.Signal(s.logsChanged)
	return errors.Join(errs...)
}

// forgetBeforeSetAside takes logs out of their directories' checkpoints before they are set aside. A broker often sets a log
// aside because it has found a new topic of the same name, and after a crash the old offsets would count as a loss of that
// topic. A log that a crash leaves under its name then opens without entries, as if it were restored from a stray directory.
//
// A deletion leaves the checkpoints to Run, because it is frequent, and because a log that it has not reached must keep
// its log start offset.
func (s *Store) forgetBeforeSetAside(owners map[*Dir]bool) error {
	s.creating.Lock()
	defer s.creating.Unlock()
	var errs []error
	for _, d := range s.dirs {
		if !owners[d] || d.Err() != nil {
			continue
		}
		// On a full volume, Create forgets the name.
		if err := s.forgetRemovedLogs(d); !isFull(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (s *Store) setAside(l *Log, tp protocol.TopicPartition) error {
	d := l.owner
	if d.Err() != nil {
		// Earlier writes, such as the mark of a cancelled move, may have failed. A start with that directory decides again.
		l.abandon()
		return nil
	}
	path, err := l.retire(tp, strayDirSuffix)
	if err == nil {
		err = d.syncNames()
	}
	if isFull(err) {
		return err // Create finds the directory, and refuses to replace it
	}
	if err != nil {
		return s.dirFailed(d, err)
	}
	s.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", path).
		Msg("log is not a replica of this broker, renamed it to a stray directory")
	return nil
}

// retire closes a log and renames its directory. The caller must sync the parent directory.
func (l *Log) retire(tp protocol.TopicPartition, suffix string) (string, error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.abandon()
	path := filepath.Join(filepath.Dir(l.path), retiredDirName(tp, protocol.NewUUID(), suffix))
	if err := l.fs.Rename(l.path, path); err != nil {
		return "", l.writeFailed(fmt.Errorf("rename %s to %s: %w", l.path, path, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.path = path
	return path, nil
}

// deleteLater schedules the removal of a directory that this process or an earlier one has given a
// -delete name. If a log is passed, it stays open until the removal.
func (s *Store) deleteLater(d *Dir, path string, cfg LogConfig, open *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	s.deleted = append(s.deleted, deletion{d, path, now, now.Add(saturate.Millis(cfg.DeleteDelayMs)), open})
}
