package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// Directories is where logs move: *storage.Store is one.
type Directories interface {
	Dirs() []*storage.Dir
	// Prefer has a log that is not here yet created in a directory.
	Prefer(tp protocol.TopicPartition, dir *storage.Dir)
	// Future is the copy of a log that is being made in another directory, CreateFuture
	// begins one, and DropFuture gives it up.
	Future(tp protocol.TopicPartition) (*storage.Log, bool)
	CreateFuture(tp protocol.TopicPartition, dir *storage.Dir) (*storage.Log, error)
	DropFuture(tp protocol.TopicPartition) error
	// Replace puts it in the log's place once exchange has it do so.
	Replace(tp protocol.TopicPartition, future *storage.Log, exchange func(replace func() error) error) error
}

// MoveConfig is what moves between log directories go by.
type MoveConfig struct {
	// Directories are those of the logs; nil: replicas stay where they are.
	Directories Directories
	// Threads is how many replicas are copied at a time
	// (num.replica.alter.log.dirs.threads). Default: one per directory.
	Threads int
	// Rate is what they are held to together
	// (replica.alter.log.dirs.io.max.bytes.per.second). Default: no limit.
	Rate *quota.Rate
}

const (
	// moveRetry is how long a replica rests after a step that failed.
	moveRetry = time.Second
	// moveLook bounds how long a throttled one rests, since the rate may be another.
	moveLook = 500 * time.Millisecond
)

// mover shares the replicas that move out among its goroutines: a step each, in turn.
type mover struct {
	cfg MoveConfig
	// ordering is held by whoever begins, drops or ends a move, over the disk's work. It is
	// taken before all other locks.
	ordering sync.Mutex

	mu sync.Mutex // a leaf
	// wake has size 1: a token says that queue is not empty.
	wake  chan struct{}
	queue []*Partition
	// resting will be in it again later: they hold up nobody else.
	resting []resting
	// busy are those in the queue, at rest and under way; true: another step is due after that.
	busy map[*Partition]bool
}

type resting struct {
	partition *Partition
	until     time.Time
}

func newMover(cfg MoveConfig) *mover {
	if cfg.Threads <= 0 && cfg.Directories != nil {
		cfg.Threads = len(cfg.Directories.Dirs())
	}
	if cfg.Rate == nil {
		cfg.Rate = quota.NewRate(1, time.Second)
	}
	return &mover{cfg: cfg, wake: make(chan struct{}, 1), busy: make(map[*Partition]bool)}
}

// add has a step made for a partition.
func (v *mover) add(p *Partition) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, ok := v.busy[p]; ok {
		v.busy[p] = true
		return
	}
	v.pushLocked(p)
}

func (v *mover) pushLocked(p *Partition) {
	v.busy[p] = false
	v.queue = append(v.queue, p)
	v.wakeLocked()
}

func (v *mover) wakeLocked() {
	select {
	case v.wake <- struct{}{}:
	default: // there is a token
	}
}

// next waits for a partition that is due; nil when ctx ends.
func (v *mover) next(ctx context.Context) *Partition {
	for ctx.Err() == nil {
		p, rest := v.due(time.Now())
		if p != nil {
			return p
		}
		v.pause(ctx, rest)
	}
	return nil
}

// due returns the next one, or when the first rest ends, −1 where nobody rests.
func (v *mover) due(now time.Time) (p *Partition, rest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	rest = -1
	v.resting = slices.DeleteFunc(v.resting, func(r resting) bool {
		left := r.until.Sub(now)
		switch {
		case left <= 0:
			v.queue = append(v.queue, r.partition)
		case rest < 0 || left < rest:
			rest = left
		}
		return left <= 0
	})
	if len(v.queue) == 0 {
		return nil, rest
	}
	p, v.queue = v.queue[0], v.queue[1:]
	if len(v.queue) > 0 {
		v.wakeLocked()
	}
	return p, 0
}

// pause waits until somebody is in the queue or, where it is not negative, for a time.
func (v *mover) pause(ctx context.Context, rest time.Duration) {
	var over <-chan time.Time
	if rest >= 0 {
		t := time.NewTimer(rest)
		defer t.Stop()
		over = t.C
	}
	select {
	case <-v.wake:
	case <-over:
	case <-ctx.Done():
	}
}

// stepped says that a step is over, and whether another one is due, after a rest.
func (v *mover) stepped(p *Partition, again bool, rest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case again && rest > 0:
		v.busy[p] = false
		v.resting = append(v.resting, resting{p, time.Now().Add(rest)})
	case again || v.busy[p]:
		v.pushLocked(p)
	default:
		delete(v.busy, p)
	}
}

// RunMoves copies replicas to the directories that they were ordered to, until ctx ends.
func (m *Manager) RunMoves(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	for range m.mover.cfg.Threads {
		group.Go(func() { m.runMoves(ctx) })
	}
	return nil
}

func (m *Manager) runMoves(ctx context.Context) {
	var buf []byte
	for {
		p := m.mover.next(ctx)
		if p == nil {
			return
		}
		var again bool
		var rest time.Duration
		again, rest, buf = m.moveOn(p, buf)
		m.mover.stepped(p, again, rest)
	}
}

// moveOn makes a step of a partition's move, and tells whether another one is due, after
// a rest.
func (m *Manager) moveOn(p *Partition, buf []byte) (again bool, rest time.Duration, _ []byte) {
	rate := m.mover.cfg.Rate
	if wait := rate.Wait(); wait > 0 {
		return true, min(wait, moveLook), buf
	}
	at, buf, err := p.copyMore(buf)
	rate.Add(at.bytes)
	mv := at.move
	switch {
	case mv == nil:
		return false, 0, buf
	case err != nil:
		again, rest = m.moveFailed(p, mv, err)
		return again, rest, buf
	case !at.close:
		return true, 0, buf
	case !m.tell(p, mv):
		return false, 0, buf // it goes on once the controller has taken note
	}
	ended, err := m.finish(p, mv, buf)
	switch {
	case ended:
		m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
			Str("path", mv.future.Dir().Path()).Int64("offset", mv.future.LEO()).Msg("replica has moved to another log directory")
		return false, 0, buf
	case errors.Is(err, errNotYet):
		return true, 0, buf
	case err != nil:
		again, rest = m.moveFailed(p, mv, err)
		return again, rest, buf
	}
	return false, 0, buf
}

// finish puts the copy in the log's place, if it is close enough and still wanted.
func (m *Manager) finish(p *Partition, mv *move, buf []byte) (ended bool, err error) {
	m.mover.ordering.Lock()
	defer m.mover.ordering.Unlock()
	err = m.mover.cfg.Directories.Replace(p.tp, mv.future, func(replace func() error) error {
		copied, err := p.finishMove(mv, buf, func() error {
			err := replace()
			ended = err == nil
			return err
		})
		m.mover.cfg.Rate.Add(copied)
		return err
	})
	return ended, err
}

// tell has the controller take note of where a replica is going to be, once, and tells
// whether it has. Where there is another move by now, that one's steps are due.
func (m *Manager) tell(p *Partition, mv *move) (taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move != mv {
		return false
	}
	if !m.image.Load().Level().HasDirectories() {
		return true
	}
	if !mv.told {
		mv.told = true
		m.assignments.add(map[partitionKey]protocol.UUID{{p.topicID, p.tp.Partition}: mv.future.Dir().ID()})
	}
	return mv.taken
}

// tookNote is told of a directory that the controller has taken note of.
func (m *Manager) tookNote(key partitionKey, dir protocol.UUID) {
	p, ok := m.Partition(key.topic, key.partition)
	if !ok {
		return
	}
	p.mu.Lock()
	waits := p.move != nil && p.move.told && p.move.future.Dir().ID() == dir
	if waits {
		p.move.taken = true
	}
	p.mu.Unlock()
	if waits {
		m.mover.add(p)
	}
}

// moveFailed decides what becomes of a move of which a step has failed.
func (m *Manager) moveFailed(p *Partition, mv *move, err error) (again bool, rest time.Duration) {
	now, log, _ := p.moving()
	switch {
	case now != mv:
		return now != nil, 0
	case dirErr(log) != nil:
		return false, 0 // DirFailed sees to it
	case mv.future.Dir().Err() != nil:
		m.dropMove(p, mv, "replica move cancelled: the destination log directory has failed")
		return false, 0
	case errors.Is(err, protocol.ErrOffsetOutOfRange):
		return true, 0 // retention was faster
	case errors.Is(err, protocol.ErrCorruptMessage) && !m.canRepair(p):
		m.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("a damaged log cannot be moved")
		m.dropMove(p, mv, "replica move cancelled")
		return false, 0
	}
	level := zerolog.DebugLevel
	if !mv.failing { // told once, it is tried every second
		mv.failing, level = true, zerolog.WarnLevel
	}
	m.log.WithLevel(level).Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("cannot move replica, retrying")
	return true, moveRetry
}

// dropMove ends a move before its end, if it is still under way.
func (m *Manager) dropMove(p *Partition, mv *move, why string) {
	m.mover.ordering.Lock()
	defer m.mover.ordering.Unlock()
	if !p.movesInto(mv.future) {
		return
	}
	if err := m.dropMoveOrdering(p); err != nil {
		m.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("cannot remove future replica")
	}
	m.log.Warn().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg(why)
}

func (m *Manager) dropMoveOrdering(p *Partition) error {
	p.endMove(&m.assignments)
	return m.mover.cfg.Directories.DropFuture(p.tp)
}

// resume goes on with a move that an earlier process had begun, or that rested while the
// replica had no role.
func (m *Manager) resume(p *Partition) {
	dirs := m.mover.cfg.Directories
	if dirs == nil {
		return
	}
	future, ok := dirs.Future(p.tp)
	if ok && !p.movesInto(future) {
		// Orders may be changing that.
		m.mover.ordering.Lock()
		defer m.mover.ordering.Unlock()
		future, ok = dirs.Future(p.tp)
		ok = ok && p.beginMove(future)
	}
	if ok {
		m.mover.add(p)
	}
}

// maxDirName is how long the name of a copy's directory may be, and futureDirTail what stands
// there behind the partition: ".", the id, and "-future".
const (
	maxDirName    = 255
	futureDirTail = 1 + 32 + len("-future")
)

// MoveTo has a replica moved to a log directory. P is nil where it is not here: it is
// created there if it comes. One that is on its way elsewhere goes here instead, and one that is here
// stays. It fails with ErrLogDirNotFound, ErrInvalidTopicException, ErrKafkaStorageError and, where
// the replica is not here, ErrReplicaNotAvailable.
func (m *Manager) MoveTo(tp protocol.TopicPartition, p *Partition, path string) error {
	dirs := m.mover.cfg.Directories
	if len(tp.String())+futureDirTail > maxDirName {
		return protocol.Errorf(protocol.ErrInvalidTopicException, "The topic name is too long.")
	}
	var to *storage.Dir
	for _, dir := range dirs.Dirs() {
		if filepath.IsAbs(path) && filepath.Clean(path) == filepath.Clean(dir.Path()) {
			to = dir
		}
	}
	if to == nil {
		return fmt.Errorf("%s is not a log directory of this broker: %w", path, protocol.ErrLogDirNotFound)
	}
	if err := to.Err(); err != nil {
		return err
	}
	if to.Cordoned() {
		return fmt.Errorf("log directory %s is cordoned: %w", path, protocol.ErrInvalidReplicaAssignment)
	}
	m.mover.ordering.Lock()
	defer m.mover.ordering.Unlock()
	if p == nil {
		dirs.Prefer(tp, to)
		return fmt.Errorf("%s is not on this broker: %w", tp, protocol.ErrReplicaNotAvailable)
	}
	p.mu.Lock()
	log, err, gone := p.log, p.err, p.role == roleGone
	p.mu.Unlock()
	switch {
	case err != nil && !gone:
		return fmt.Errorf("%s is offline on this broker: %w", tp, protocol.ErrKafkaStorageError)
	case gone || log == nil:
		dirs.Prefer(tp, to)
		return fmt.Errorf("%s is not on this broker: %w", tp, protocol.ErrReplicaNotAvailable)
	}
	if future, ok := dirs.Future(tp); ok && future.Dir() != to {
		if err := m.dropMoveOrdering(p); err != nil {
			return err
		}
	}
	if log.Dir() == to {
		return nil
	}
	future, err := dirs.CreateFuture(tp, to)
	if err != nil {
		return err
	}
	under := p.movesInto(future)
	if !p.beginMove(future) {
		// It was deleted meanwhile, and the log here is that of another topic of the name.
		return errors.Join(fmt.Errorf("%s is no longer on this broker: %w", tp, protocol.ErrReplicaNotAvailable), dirs.DropFuture(tp))
	}
	if !under {
		m.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", to.Path()).Msg("moving replica to another log directory")
		m.mover.add(p)
	}
	return nil
}
