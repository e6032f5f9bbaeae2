package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/fsck"
	"github.com/klamm/klamm/storage/vfs"
)

// A replica whose directory is in doubt, or whose recovery finds no space, stays unopened. Its
// files and checkpoint entries remain, the other replicas serve, and Create tries again.

// reopenPause, times the duration of a failed attempt, is the pause before the next. An attempt
// can read whole segments, and no other log is created or deleted meanwhile.
const reopenPause = 10

// unopened is a partition's directories, and why none of them is its log.
type unopened struct {
	copies  []foundLog
	cause   error
	retryAt time.Time
}

// errDuplicate is the cause for a partition in several log directories.
var errDuplicate = errors.New("no copy is known to have all records of the others")

// affectsOneReplica reports whether an error of OpenLog leaves the log directory's disk above suspicion.
func affectsOneReplica(err error) bool {
	if !errors.Is(err, protocol.ErrKafkaStorageError) || isFull(err) {
		return true
	}
	isWrongType := errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENOTDIR)
	return isWrongType || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
}

// Unopened reports whether a partition has a directory that could not be opened. Delete and
// SetAside accept such a partition.
func (s *Store) Unopened(tp protocol.TopicPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unopened[tp] != nil
}

// openReplica opens the log among a partition's directories, and sets the others aside. If it
// fails, the partition is unopened. The topic ID is zero if it is not known yet.
func (s *Store) openReplica(copies []foundLog, topicID protocol.UUID) (l *Log, err error) {
	began, f := s.cfg.Now(), copies[0]
	if len(copies) > 1 {
		f, err = s.chooseCopy(copies, topicID)
	}
	if err == nil {
		l, err = OpenLog(s.fs, f.path, s.optionsFor(f))
	}
	if err == nil && l.opts.history.recoveryPointsLost {
		// Write the missing indexes before the next checkpoint says that the segments are unsynced.
		if err = l.flushClosed(); err != nil {
			l.abandon()
		}
	}
	for _, other := range copies {
		if err == nil && other != f {
			if err = s.retireDir(other, strayDirSuffix); err != nil {
				l.abandon()
			}
		}
	}
	if err == nil {
		f.dir.loadFirstDirty(f.tp, l)
	} else if !affectsOneReplica(err) && len(copies) == 1 {
		_ = s.dirFailed(f.dir, err) // it is logged
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		if s.unopened[f.tp] == nil && f.dir.Err() == nil {
			s.log.Warn().Err(err).Str("topic", f.tp.Topic).Int32("partition", f.tp.Partition).Msg("cannot open a replica; it stays offline")
		}
		now := s.cfg.Now()
		s.unopened[f.tp] = &unopened{copies, err, now.Add(reopenPause * now.Sub(began))}
		return nil, err
	}
	delete(s.unopened, f.tp)
	s.logs[f.tp], s.logCounts = l, nil
	return l, nil
}

// chooseCopy returns the directory that makes the others redundant: they are what an interrupted
// move or creation has left, or belong to another topic. It changes nothing.
func (s *Store) chooseCopy(copies []foundLog, topicID protocol.UUID) (foundLog, error) {
	logs, described := make([]*Log, len(copies)), make([]string, len(copies))
	for i, f := range copies {
		view, err := fsck.Replica{FS: s.fs, Dir: f.path}.View()
		if err != nil {
			return f, err
		}
		o := s.optionsFor(f)
		l, err := OpenLog(view, f.path, LogOptions{
			Config:         o.Config,
			Clean:          o.Clean,
			RecoveryPoint:  o.RecoveryPoint,
			LogStartOffset: o.LogStartOffset,
			Now:            o.Now,
			Log:            zerolog.Nop(),
			KeepDamage:     true,
			highWatermark:  o.highWatermark,
			history:        o.history,
			recordedStart:  o.recordedStart,
			wasFound:       true,
			isPreview:      true,
		})
		if err != nil {
			return f, err
		}
		defer l.abandon()
		logs[i], described[i] = l, fmt.Sprintf("%s (topic ID %s, log end offset %d)", f.path, l.TopicID(), l.LEO())
	}
	for i, l := range logs {
		needed := func(other *Log) bool {
			isOfTopic := topicID != protocol.ZeroUUID && l.TopicID() == topicID
			foreign := isOfTopic && other.TopicID() != topicID && other.TopicID() != protocol.ZeroUUID
			stray := s.cfg.IsStray != nil && s.cfg.IsStray(copies[i].tp, other.TopicID())
			if other == l || foreign || stray || other.unbegun() {
				return false
			}
			// A copy with less damage may have the only valid version of some records.
			return !l.supersedes(other) || len(l.Damage()) > len(other.Damage())
		}
		if !slices.ContainsFunc(logs, needed) {
			return copies[i], nil
		}
	}
	return copies[0], fmt.Errorf("the partition is in %s, and %w", strings.Join(described, " and in "), errDuplicate)
}

// openLate opens a partition that is unopened, or whose directory has appeared since the start.
// It returns nil if there is no directory. The caller holds changing.
func (s *Store) openLate(tp protocol.TopicPartition, topicID protocol.UUID) (*Log, error) {
	s.mu.Lock()
	u := s.unopened[tp]
	s.mu.Unlock()
	if u != nil {
		if copies := online(u.copies); len(copies) > 0 && s.cfg.Now().Before(u.retryAt) {
			return nil, s.explainUnopened(copies, topicID, u.cause)
		}
	}
	var copies []foundLog
	for _, d := range s.dirs {
		if d.Err() != nil {
			continue
		}
		f := foundLog{dir: d, tp: tp, path: filepath.Join(d.path, tp.String())}
		if _, err := s.fs.Stat(f.path); err != nil {
			if u != nil && !errors.Is(err, fs.ErrNotExist) {
				copies = append(copies, f)
			}
		} else if err := s.checkOwnName(d, tp); err == nil {
			copies = append(copies, f)
		} else if !errors.Is(err, errNameConflict) { // A conflict matters only where the log is to be created.
			return nil, err
		}
	}
	if len(copies) == 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.unopened, tp) // the operator has removed it
		return nil, nil
	}
	l, err := s.openReplica(copies, topicID)
	if err != nil {
		return nil, s.explainUnopened(copies, topicID, err)
	}
	return l, s.checkFuture(tp, l)
}

// explainUnopened returns the error of Create for an unopened partition.
func (s *Store) explainUnopened(copies []foundLog, topicID protocol.UUID, cause error) error {
	foreign := func(f foundLog) bool { id := s.readTopicID(f); return id != protocol.ZeroUUID && id != topicID }
	if !slices.ContainsFunc(copies, func(f foundLog) bool { return !foreign(f) }) {
		return fmt.Errorf("%s belongs to another topic than %s: %w", copies[0].path, topicID, protocol.ErrInconsistentTopicID)
	}
	const giveUp = "If another replica has the records, you can instead move the directory out of the log directory"
	steps := "Correct the file, or stop the broker and run klamm storage fsck. " + giveUp
	switch {
	case isFull(cause):
		steps = "Free space on the volume; the replica then opens by itself"
	case errors.Is(cause, errDuplicate):
		steps = "Compare the copies with klamm storage log dump, and move all but one out of their log directories"
	case errors.Is(cause, errNoTopicID):
		steps = fmt.Sprintf("If the records belong to the topic with ID %s, copy partition.metadata from another of its replicas, "+
			"or stop the broker and run klamm storage fsck --repair. %s", topicID, giveUp)
	}
	return unopenedError(cause.Error() + ". " + steps)
}

// unopenedError explains why a replica stays unopened. It holds only the text of its cause, because the
// cause's own error code must not reach a client or the caller.
type unopenedError string

func (e unopenedError) Error() string { return string(e) }
func (unopenedError) Unwrap() error   { return protocol.ErrKafkaStorageError }

// readTopicID returns the ID in a replica's partition.metadata, or zero.
func (s *Store) readTopicID(f foundLog) protocol.UUID {
	data, _ := vfs.ReadFile(s.fs, filepath.Join(f.path, checkpoint.PartitionMetadataFile))
	id, _ := checkpoint.ParsePartitionMetadata(data)
	return id
}

// hasRecords reports whether a directory may have records.
func (s *Store) hasRecords(path string) bool {
	entries, err := s.fs.ReadDir(path)
	return err != nil || hasRecords(s.fs, path, entries)
}

// retireUnopened deletes an unopened partition or sets it aside. It deletes only a directory
// that was never in doubt. The caller holds changing.
func (s *Store) retireUnopened(tp protocol.TopicPartition, suffix string) (found bool, err error) {
	s.mu.Lock()
	u := s.unopened[tp]
	delete(s.unopened, tp)
	s.mu.Unlock()
	if u == nil {
		return false, nil
	}
	for _, f := range online(u.copies) {
		if !isFull(u.cause) || len(u.copies) > 1 || s.readTopicID(f) == protocol.ZeroUUID {
			suffix = strayDirSuffix
		}
		err = errors.Join(err, s.retireDir(f, suffix))
	}
	return true, err
}

// retireDir renames the directory of a log that is not open.
func (s *Store) retireDir(f foundLog, suffix string) error {
	path := filepath.Join(f.dir.path, retiredDirName(f.tp, protocol.NewUUID(), suffix))
	if err := s.fs.Rename(f.path, path); err != nil {
		return fmt.Errorf("%w: rename %s to %s: %w", protocol.ErrKafkaStorageError, f.path, path, err)
	}
	if suffix == deleteDirSuffix {
		s.deleteLater(f.dir, path, s.cfg.LogConfig(f.tp.Topic), nil)
		s.signal()
	} else {
		s.log.Warn().Str("topic", f.tp.Topic).Int32("partition", f.tp.Partition).Str("path", path).Msg("renamed a redundant or unassigned replica to a stray directory")
	}
	return f.dir.syncNames()
}

// unopenedIn returns the unopened partitions of a log directory.
func (s *Store) unopenedIn(d *Dir) (tps []protocol.TopicPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for tp, u := range s.unopened {
		if slices.ContainsFunc(u.copies, func(f foundLog) bool { return f.dir == d }) {
			tps = append(tps, tp)
		}
	}
	return tps
}

// offsetsOfUnopened returns the entries of a checkpoint that belong to unopened partitions. The
// caller holds Dir.checkpoint.
func (s *Store) offsetsOfUnopened(d *Dir, saved map[protocol.TopicPartition]int64) map[protocol.TopicPartition]int64 {
	offsets := map[protocol.TopicPartition]int64{}
	for _, tp := range s.unopenedIn(d) {
		if offset, ok := saved[tp]; ok {
			offsets[tp] = offset
		}
	}
	return offsets
}
