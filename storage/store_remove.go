package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/protocol"
)

// takenLogs are a partition's logs that the store no longer has, and whose directories still have their names.
// Either log may be nil.
type takenLogs struct {
	tp              protocol.TopicPartition
	current, future *Log
}

// take removes the logs of partitions from the store's maps and from the checkpoints. It returns them even if a
// checkpoint fails. The caller holds changing, and renames their directories afterwards. In the opposite order, a crash
// could leave a name without its directory, which counts as a loss against a later topic of that name.
func (s *Store) take(tps []protocol.TopicPartition) ([]takenLogs, error) {
	taken := make([]takenLogs, 0, len(tps))
	names := map[*Dir]map[protocol.TopicPartition]bool{}
	addName := func(d *Dir, tp protocol.TopicPartition) {
		if names[d] == nil {
			names[d] = map[protocol.TopicPartition]bool{}
		}
		names[d][tp] = true
	}
	s.mu.Lock()
	for _, tp := range tps {
		logs := takenLogs{tp, s.logs[tp], s.futures[tp]}
		taken = append(taken, logs)
		delete(s.logs, tp)
		delete(s.futures, tp)
		for _, l := range logs.all() {
			addName(l.owner, tp)
		}
		if u := s.unopened[tp]; u != nil {
			for _, f := range u.copies {
				addName(f.dir, tp)
			}
		}
	}
	s.logCounts = nil
	s.mu.Unlock()
	var errs []error
	for _, d := range s.dirs {
		if names[d] == nil || d.Err() != nil {
			continue
		}
		// A full volume must not prevent a deletion. Create forgets a name that has remained.
		if err := d.forget(func(tp protocol.TopicPartition) bool { return names[d][tp] }); !isFull(err) {
			errs = append(errs, err)
		}
	}
	return taken, errors.Join(errs...)
}

func (t takenLogs) all() []*Log {
	return slices.DeleteFunc([]*Log{t.current, t.future}, func(l *Log) bool { return l == nil })
}

// Delete removes logs from the store. It gives their directories -delete names, which are not
// opened at a start, and Run removes the directories after a delay. Topics with the same names can
// be created at once.
func (s *Store) Delete(tps ...protocol.TopicPartition) error {
	s.changing.lock(tps...)
	defer s.changing.unlock(tps...)
	taken, err := s.take(tps)
	errs, renamed := []error{err}, map[*Dir]bool{}
	for _, logs := range taken {
		errs = append(errs, s.delete(logs, renamed))
	}
	for d := range renamed {
		errs = append(errs, d.syncNames())
	}
	s.signal()
	return errors.Join(errs...)
}

// delete renames a partition's logs for their deletion. It adds the log directories that must be
// synced to the renamed set.
func (s *Store) delete(logs takenLogs, renamed map[*Dir]bool) error {
	var errs []error
	if found, err := s.retireUnopened(logs.tp, deleteDirSuffix); found {
		errs = append(errs, err)
	} else if logs.current == nil {
		errs = append(errs, fmt.Errorf("delete log of %s: %w", logs.tp, protocol.ErrUnknownTopicOrPartition))
	}
	for _, l := range logs.all() {
		if l.owner.Err() != nil {
			continue // a log in an offline directory is set aside when the directory is back
		}
		path, err := l.retire(logs.tp, deleteDirSuffix)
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

// SetAside renames a log that does not belong on this broker to a -stray directory, so that an
// operator can inspect it. The store never removes that directory.
func (s *Store) SetAside(tp protocol.TopicPartition) error { return s.SetAsideAll(tp) }

// SetAsideAll is like SetAside, but rewrites the checkpoints only once for all partitions.
func (s *Store) SetAsideAll(tps ...protocol.TopicPartition) error {
	s.changing.lock(tps...)
	defer s.changing.unlock(tps...)
	taken, err := s.take(tps)
	errs := []error{err}
	for _, logs := range taken {
		found, err := s.retireUnopened(logs.tp, strayDirSuffix)
		if !found && len(logs.all()) == 0 {
			err = fmt.Errorf("rename stray log of %s: %w", logs.tp, protocol.ErrUnknownTopicOrPartition)
		}
		errs = append(errs, err)
		for _, l := range logs.all() {
			errs = append(errs, s.setAside(l, logs.tp))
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
