package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/workqueue"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// Directories are the log directories between which replicas move. *storage.Store implements it.
type Directories interface {
	Dirs() []*storage.Dir
	// Prefer chooses the directory for a log that does not exist yet.
	Prefer(tp protocol.TopicPartition, dir *storage.Dir)
	// Future returns a log's future replica, CreateFuture creates it, and DropFuture removes it.
	Future(tp protocol.TopicPartition) (*storage.Log, bool)
	CreateFuture(tp protocol.TopicPartition, dir *storage.Dir) (*storage.Log, error)
	DropFuture(tp protocol.TopicPartition) error
	// Replace calls exchange with a function that replaces the log with its future replica.
	Replace(tp protocol.TopicPartition, future *storage.Log, exchange func(replace func() error) error) error
}

// MoveConfig configures moves between log directories.
type MoveConfig struct {
	// Directories holds the logs. If it is nil, replicas do not move.
	Directories Directories
	// Threads is how many replicas are copied at a time
	// (num.replica.alter.log.dirs.threads). Default: one per directory.
	Threads int
	// Rate limits all moves together (replica.alter.log.dirs.io.max.bytes.per.second). Default: no
	// limit.
	Rate *quota.Rate
	// Tasks, if set, gets the failures of moves.
	Tasks *failure.Board
}

const (
	// moveRetry is the backoff after a failed step.
	moveRetry = time.Second
	// maxThrottleDelay limits the wait of a throttled move, since the rate may change.
	maxThrottleDelay = 500 * time.Millisecond
)

// mover schedules the moving replicas on its goroutines, one step at a time in round-robin order.
type mover struct {
	cfg MoveConfig
	// ordering is held while a move starts, is cancelled or finishes, including the disk I/O. It is
	// taken before all other locks.
	ordering sync.Mutex
	// steps holds the partitions whose move has a step to make.
	steps *workqueue.Queue[*Partition]
}

func newMover(cfg MoveConfig) *mover {
	if cfg.Threads <= 0 && cfg.Directories != nil {
		cfg.Threads = len(cfg.Directories.Dirs())
	}
	if cfg.Rate == nil {
		cfg.Rate = quota.NewRate(1, time.Second)
	}
	return &mover{cfg: cfg, steps: workqueue.New[*Partition]()}
}

// RunMoves copies replicas to their destination directories until ctx ends.
func (m *Manager) RunMoves(ctx context.Context) error {
	buffers := sync.Pool{New: func() any { return new([]byte) }}
	m.mover.steps.Run(ctx, m.mover.cfg.Threads, func(p *Partition) {
		buf := buffers.Get().(*[]byte)
		defer buffers.Put(buf)
		again, delay := m.stepMove(p, buf)
		if delay == 0 { // the move has advanced or ended
			m.mover.cfg.Tasks.Report(moveTask(p.tp), nil)
		}
		if again {
			m.mover.steps.AddAfter(p, delay)
		}
	})
	return nil
}

func moveTask(tp protocol.TopicPartition) failure.Task {
	return failure.Task{
		Work:     "move " + tp.String() + " to another log directory",
		Step:     "remove the cause, or cancel the move by assigning the replica to its current directory",
		Topic:    tp.Topic,
		Patience: 10 * time.Second,
	}
}

// stepMove runs one step of a move, and grows the buffer if it must. It reports whether another step is
// due, and after what delay.
func (m *Manager) stepMove(p *Partition, buf *[]byte) (again bool, delay time.Duration) {
	rate := m.mover.cfg.Rate
	if wait := rate.Wait(); wait > 0 {
		return true, min(wait, maxThrottleDelay)
	}
	at, grown, err := p.copyMore(*buf)
	*buf = grown
	rate.Add(at.bytes)
	mv := at.move
	switch {
	case mv == nil:
		return false, 0
	case err != nil:
		return m.moveFailed(p, mv, err)
	case !at.caughtUp:
		return true, 0
	case !m.reportDestination(p, mv):
		return false, 0 // the controller's acknowledgement resumes the move
	}
	ended, err := m.finish(p, mv, *buf)
	switch {
	case ended:
		m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
			Str("path", mv.future.Dir().Path()).Int64("offset", mv.future.LEO()).Msg("replica has moved to another log directory")
		return false, 0
	case errors.Is(err, errNotCaughtUp):
		return true, 0
	case err != nil:
		return m.moveFailed(p, mv, err)
	}
	return false, 0
}

// finish replaces the log with its future replica, if that has caught up and the move is still
// current.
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

// reportDestination reports a move's destination to the controller once, and returns whether the
// controller has acknowledged it. It returns false if another move has replaced mv.
func (m *Manager) reportDestination(p *Partition, mv *move) (acknowledged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.move != mv {
		return false
	}
	if !m.image.Load().Level().HasDirectories() {
		return true
	}
	if !mv.reported {
		mv.reported = true
		m.assignments.add(map[partitionKey]protocol.UUID{p.key(): mv.future.Dir().ID()})
	}
	return mv.acknowledged
}

// assignmentAcknowledged resumes a move whose destination the controller has accepted.
func (m *Manager) assignmentAcknowledged(key partitionKey, dir protocol.UUID) {
	p, ok := m.Partition(key.topic, key.partition)
	if !ok {
		return
	}
	p.mu.Lock()
	waits := p.move != nil && p.move.reported && p.move.future.Dir().ID() == dir
	if waits {
		p.move.acknowledged = true
	}
	p.mu.Unlock()
	if waits {
		m.mover.steps.Add(p)
	}
}

// moveFailed decides whether to retry a move after a failed step.
func (m *Manager) moveFailed(p *Partition, mv *move, err error) (again bool, delay time.Duration) {
	now, log, _ := p.moving()
	switch {
	case now != mv:
		return now != nil, 0
	case dirErr(log) != nil:
		return false, 0 // DirFailed handles this
	case mv.future.Dir().Err() != nil:
		m.dropMove(p, mv, "replica move cancelled: the destination log directory has failed")
		return false, 0
	case errors.Is(err, protocol.ErrOffsetOutOfRange):
		return true, 0 // retention has overtaken the copy
	case errors.Is(err, protocol.ErrCorruptMessage) && !m.canRepair(p):
		m.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("a damaged log cannot be moved")
		m.dropMove(p, mv, "replica move cancelled")
		return false, 0
	}
	m.mover.cfg.Tasks.Report(moveTask(p.tp), err)
	level := zerolog.DebugLevel
	if !mv.failing { // warn only once, since the step is retried every second
		mv.failing, level = true, zerolog.WarnLevel
	}
	m.log.WithLevel(level).Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("cannot move replica, retrying")
	return true, moveRetry
}

// dropMove cancels a move if it is still in progress.
func (m *Manager) dropMove(p *Partition, mv *move, why string) {
	m.mover.ordering.Lock()
	defer m.mover.ordering.Unlock()
	if !p.movesInto(mv.future) {
		return
	}
	if err := m.dropMoveLocked(p); err != nil {
		m.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("cannot remove future replica")
	}
	m.log.Warn().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg(why)
}

func (m *Manager) dropMoveLocked(p *Partition) error {
	p.endMove(&m.assignments)
	return m.mover.cfg.Directories.DropFuture(p.tp)
}

// resumeMove continues a move that an earlier process began, or that paused while the replica had
// no role.
func (m *Manager) resumeMove(p *Partition) {
	dirs := m.mover.cfg.Directories
	if dirs == nil {
		return
	}
	future, ok := dirs.Future(p.tp)
	if ok && !p.movesInto(future) {
		// MoveTo may be changing the future replica.
		m.mover.ordering.Lock()
		defer m.mover.ordering.Unlock()
		future, ok = dirs.Future(p.tp)
		ok = ok && p.beginMove(future)
	}
	if ok {
		m.mover.steps.Add(p)
	}
}

// maxDirName limits the name of a future replica's directory. futureDirTail is the length of what
// follows the partition in that name: ".", the ID and "-future".
const (
	maxDirName    = 255
	futureDirTail = 1 + 32 + len("-future")
)

// MoveTo moves a replica to a log directory. p is nil if the replica is not on this broker; it is
// then created in that directory if it is assigned later. A move in progress is redirected, and a
// replica that is already in the directory stays. MoveTo fails with ErrLogDirNotFound,
// ErrInvalidTopicException, ErrKafkaStorageError or, if the replica is not on this broker,
// ErrReplicaNotAvailable.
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
	log, err, gone := p.log, p.err, p.role == roleDeleted
	p.mu.Unlock()
	switch {
	case err != nil && !gone:
		return fmt.Errorf("%s is offline on this broker: %w", tp, protocol.ErrKafkaStorageError)
	case gone || log == nil:
		dirs.Prefer(tp, to)
		return fmt.Errorf("%s is not on this broker: %w", tp, protocol.ErrReplicaNotAvailable)
	}
	if future, ok := dirs.Future(tp); ok && future.Dir() != to {
		if err := m.dropMoveLocked(p); err != nil {
			return err
		}
	}
	if log.Dir() == to {
		return nil
	}
	future, err := dirs.CreateFuture(tp, to)
	if errors.Is(err, protocol.ErrKafkaStorageError) { // The response has no room for the cause.
		m.log.Warn().Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("cannot begin to move a replica")
	}
	if err != nil {
		return err
	}
	inProgress := p.movesInto(future)
	if !p.beginMove(future) {
		// The replica was deleted meanwhile, and the log belongs to another topic of the same name.
		return errors.Join(fmt.Errorf("%s is no longer on this broker: %w", tp, protocol.ErrReplicaNotAvailable), dirs.DropFuture(tp))
	}
	if !inProgress {
		m.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", to.Path()).
			Msg("moving replica to another log directory")
		m.mover.steps.Add(p)
	}
	return nil
}
