package storage

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"

	"github.com/klamm/klamm/protocol"
)

// A log moves to another directory of its node as a copy, <topic>-<partition>.<id>-future,
// that its owner fills and that takes the log's place once it has all of it (Replace).
// Nobody reads a copy, and a start goes on with it.
//
// The exchange is decided by one rename: once the copy has the log's name it is the
// log. A crash right after it leaves two of the name; the copy has all that the other one
// has, so a start can tell (supersedes), where Kafka asks for an operator.

// mostPreferred bounds what is remembered of replicas that may never come.
const mostPreferred = 100_000

// Prefer has a log that is not here yet created in a directory, whatever Create is
// told. A log that is here stays where it is.
func (s *Store) Prefer(tp protocol.TopicPartition, dir *Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs[tp] == nil && len(s.preferred) < mostPreferred {
		s.preferred[tp] = dir
	}
}

// Future returns the copy of a log that is being made in another directory.
func (s *Store) Future(tp protocol.TopicPartition) (*Log, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.futures[tp]
	return l, ok
}

// Futures yields all copies that are there at the call.
func (s *Store) Futures() map[protocol.TopicPartition]*Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.futures)
}

// CreateFuture begins an empty copy of a log in another directory, or returns the
// one that is there; one elsewhere is dropped. It fails while a directory is out of
// service, as in Kafka: there may be a copy in that one.
func (s *Store) CreateFuture(tp protocol.TopicPartition, dir *Dir) (*Log, error) {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	s.mu.Lock()
	l, future, closed := s.logs[tp], s.futures[tp], s.closed
	s.mu.Unlock()
	switch {
	case closed:
		return nil, errClosed
	case l == nil:
		return nil, fmt.Errorf("move %s: %w", tp, protocol.ErrReplicaNotAvailable)
	case l.owner == dir:
		return nil, fmt.Errorf("%s is in %s already", tp, dir.path)
	case future != nil && future.owner == dir:
		return future, nil
	}
	if err := s.offline(); err != nil {
		return nil, fmt.Errorf("move %s: %w", tp, err)
	}
	if err := s.dropFuture(tp); err != nil {
		return nil, err
	}
	future, err := s.newFuture(tp, l, dir)
	if err != nil {
		return nil, err
	}
	if err := l.shareMoveID(future); err != nil {
		return nil, errors.Join(err, s.dropFuture(tp))
	}
	return future, nil
}

func (s *Store) newFuture(tp protocol.TopicPartition, l *Log, dir *Dir) (*Log, error) {
	s.creating.Lock()
	defer s.creating.Unlock()
	future, err := s.newLog(dir, tp, retiredDirName(tp, protocol.NewUUID(), futureDirSuffix), l.TopicID())
	if err != nil {
		return nil, err
	}
	future.SetConfig(l.Config())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.futures[tp] = future
	s.logCounts = nil
	return future, nil
}

// offline is the error of a directory that is out of service, nil where all serve.
func (s *Store) offline() error {
	for _, d := range s.dirs {
		if err := d.Err(); err != nil {
			return err
		}
	}
	return nil
}

// DropFuture gives up the copy of a log, if there is one. One in a directory that is
// out of service stays on its disk, and a start that finds it goes on with it.
func (s *Store) DropFuture(tp protocol.TopicPartition) error {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	return s.dropFuture(tp)
}

func (s *Store) dropFuture(tp protocol.TopicPartition) error {
	s.mu.Lock()
	source, l := s.logs[tp], s.futures[tp]
	delete(s.futures, tp)
	s.logCounts = nil
	s.mu.Unlock()
	if l == nil {
		return nil
	}
	if source != nil {
		source.forgetMoveID()
	}
	if l.owner.Err() != nil {
		l.abandon()
		return nil
	}
	path, err := l.retire(tp, deleteDirSuffix)
	if err != nil {
		return err
	}
	s.deleteLater(l.owner, path, l.Config(), nil)
	s.signal()
	return l.owner.syncNames()
}

// Replace puts the copy of a log in its place, if it still is that. Exchange is called when nobody else can
// change that partition's logs; it sees to it that nobody appends to the log nor cuts it,
// that the copy has all of it, and calls replace. What reads the log then reads on: its
// files go as those of a deleted log do.
func (s *Store) Replace(tp protocol.TopicPartition, future *Log, exchange func(replace func() error) error) error {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	s.mu.Lock()
	l, now := s.logs[tp], s.futures[tp]
	s.mu.Unlock()
	if l == nil || future == nil || now != future {
		return fmt.Errorf("move %s: %w", tp, protocol.ErrReplicaNotAvailable)
	}
	if err := s.checkNoConflict(future.owner, tp); err != nil {
		return err
	}
	// Most of it, before anybody waits for it.
	if err := future.Flush(math.MaxInt64); err != nil {
		return err
	}
	if err := future.owner.raiseHighWatermark(tp, l.owner.savedHighWatermark(tp)); err != nil {
		return err
	}
	if err := exchange(func() error { return s.replace(tp, l, future) }); err != nil {
		return err
	}
	if now, _ := s.Get(tp); now == future {
		future.forgetMoveID()
	}
	return nil
}

func (s *Store) replace(tp protocol.TopicPartition, l, future *Log) error {
	if err := future.Flush(math.MaxInt64); err != nil {
		return err
	}
	if err := future.inheritStart(l); err != nil {
		return err
	}
	if err := future.SaveLogStart(); err != nil {
		return err
	}
	if err := future.inheritIncomplete(l); err != nil {
		return err
	}
	if err := s.giveName(tp, future); err != nil {
		return err
	}
	s.mu.Lock()
	s.logs[tp] = future
	delete(s.futures, tp)
	s.logCounts = nil
	s.mu.Unlock()
	if l.owner.Err() != nil {
		l.abandon()
		return nil
	}
	path := filepath.Join(l.owner.path, retiredDirName(tp, protocol.NewUUID(), deleteDirSuffix))
	if err := l.rename(path); err != nil {
		return nil // its directory is offline, which was logged, and has no part in this log any more
	}
	s.deleteLater(l.owner, path, l.Config(), l)
	s.signal()
	_ = l.owner.syncNames() // likewise
	return nil
}

// giveName gives a copy the name of the log, durably.
func (s *Store) giveName(tp protocol.TopicPartition, future *Log) error {
	if err := future.rename(filepath.Join(future.owner.path, tp.String())); err != nil {
		return err
	}
	return future.owner.syncNames()
}

// rename moves the directory of an open log. The caller syncs the one that it is in.
func (l *Log) rename(path string) error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return err
	}
	if err := l.fs.Rename(l.path, path); err != nil {
		return l.failLocked(fmt.Errorf("rename %s to %s: %w", l.path, path, err))
	}
	l.path = path
	return nil
}

// SkipTo has the next record at an offset above the end: a cut within a batch, which takes all
// of the batch, leaves such a gap in the log that this one is a copy of.
func (l *Log) SkipTo(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leo = max(l.leo, offset)
}

// close closes the files of what is removed next.
func (d *deletion) close() {
	if d.log == nil {
		return
	}
	d.log.syncing.Lock()
	defer d.log.syncing.Unlock()
	d.log.abandon()
}

// openFuture opens a future replica that was found at startup. It sets aside one that cannot be
// opened or is a duplicate, which is safe because the log itself is elsewhere.
func (s *Store) openFuture(d *Dir, path string, tp protocol.TopicPartition) error {
	if d.Err() != nil {
		return nil
	}
	opts := s.options(d, tp)
	opts.Clean, opts.history.isFuture = d.clean, true
	d.applySaved(tp, &opts)
	l, err := OpenLog(s.fs, path, opts)
	if err != nil && affectsOneReplica(err) {
		s.log.Warn().Err(err).Str("path", path).Msg("cannot read future replica, renaming it to a stray directory")
		if err := s.unlessFull(s.retireDir(foundLog{dir: d, path: path, tp: tp}, strayDirSuffix)); err != nil {
			return s.dirFailed(d, err)
		}
		return nil
	}
	if err != nil {
		return s.dirFailed(d, err)
	}
	stray := s.cfg.IsStray != nil && s.cfg.IsStray(tp, l.TopicID())
	s.mu.Lock()
	keep := !stray && s.futures[tp] == nil
	if keep {
		s.futures[tp] = l
	}
	s.mu.Unlock()
	if !keep {
		return s.unlessFull(s.setAside(l, tp))
	}
	return nil
}

// checkFuture decides about the future replica of a log that was just opened. It sets aside a future replica that is in
// the log's own directory, belongs to another topic of the same name, or may have missed tombstones.
func (s *Store) checkFuture(tp protocol.TopicPartition, l *Log) error {
	future, ok := s.Future(tp)
	if !ok {
		l.forgetMoveID()
		return nil
	}
	if l.owner != future.owner && l.TopicID() == future.TopicID() {
		if !future.mayLackTombstonesOf(l) {
			_ = l.shareMoveID(future) // An error takes the directory offline, which ends the move.
			return nil
		}
		_ = future.saveMoveID(staleMoveID) // Even without the mark, the move must not continue.
		s.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", future.Path()).
			Msg("replica move cancelled: the compacted log was used without its future replica, which may have missed tombstones; " +
				"the copy is not deleted, and becomes a stray if its directory is online (see klamm storage log strays); start the move again")
	}
	l.forgetMoveID()
	s.mu.Lock()
	delete(s.futures, tp)
	s.logCounts = nil
	s.mu.Unlock()
	return s.unlessFull(s.setAside(future, tp))
}

// checkFutures calls checkFuture for every log of a store that is being opened.
func (s *Store) checkFutures() error {
	for tp, l := range s.logs {
		if err := s.checkFuture(tp, l); err != nil {
			return err
		}
	}
	return nil
}

// withoutSource decides about a copy whose log is not here, when that is to be created
// in dir. Where a directory is out of service the log is in that one, and a copy
// that lacks some of it must not pass for it. Where all serve, the log's disk was
// replaced. The copy then becomes the log if the metadata names its directory and its move was not
// cancelled; otherwise it is set aside. Nil, nil says that there is no log now.
func (s *Store) withoutSource(tp protocol.TopicPartition, topicID protocol.UUID, dir *Dir, future *Log) (*Log, error) {
	if err := s.offline(); err != nil {
		return nil, fmt.Errorf("%s was being moved from a log directory that is offline: %w", tp, err)
	}
	if err := s.checkNoConflict(dir, tp); err != nil {
		return nil, err
	}
	s.mu.Lock()
	delete(s.futures, tp)
	s.logCounts = nil
	s.mu.Unlock()
	if future.owner != dir || future.TopicID() != topicID || future.moveID == staleMoveID {
		return nil, s.setAside(future, tp)
	}
	if err := future.MarkIncomplete(); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.futures[tp] = future
		return nil, err
	}
	if err := s.giveName(tp, future); err != nil {
		return nil, err
	}
	s.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", future.Path()).Int64("offset", future.LEO()).
		Msg("source directory of an interrupted move is gone, using the future replica as the log")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[tp] = future
	s.logCounts = nil
	return future, nil
}

// supersedes tells whether a log has all that another one of the same name has: that
// one is what a creation left that was cut off, or from where this one came.
func (l *Log) supersedes(other *Log) bool {
	if other.unbegun() {
		return !l.unbegun()
	}
	if id := l.TopicID(); id == protocol.ZeroUUID || id != other.TopicID() {
		return false
	}
	leo := other.LEO()
	if leo > l.LEO() {
		return false
	}
	epoch, ok := other.LatestEpoch()
	if !ok {
		return leo == other.LogStartOffset() // nothing is in it
	}
	known, end := l.EndOffsetFor(epoch)
	return known == epoch && end >= leo
}
