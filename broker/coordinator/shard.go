package coordinator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// shard is one partition under one leadership. Its loop alone touches the
// machine.
type shard struct {
	cfg       *Config
	log       zerolog.Logger
	topicID   protocol.UUID
	partition int32
	epoch     protocol.LeaderEpoch
	wake      chan struct{} // size 1: the queue or the state changed; more adds nothing
	taskSlots chan struct{}
	clock     *wait.Clock  // of the timers, so that no session expires while this process is paused
	appends   atomic.Int64 // counted before each append
	lateness  *lateness    // of all shards
	waiters   waiterPool   // for its calls
	// registration is the partition in the newest image. Its replicas can change within an epoch.
	registration atomic.Pointer[metadata.Partition]
	// census is nil until the coordinator has reached its memory limit.
	census atomic.Pointer[statelimit.Census]
	// misplaced is the result of the last checkPlacement, or nil.
	misplaced atomic.Pointer[[]string]

	// mu guards the queue. It is a leaf.
	mu     sync.Mutex
	phase  phase
	queue  []queued
	cancel context.CancelFunc // of the loop, nil before it runs
	calls  int                // of the queue's entries, those that are owed an answer
	tokens Token
	// loadProvenAt is when the shard last knew that it led, while it loads.
	loadProvenAt time.Time

	// The loop's.
	machine  Machine
	replica  Partition
	timers   timers
	pending  map[Token]*Call // owed an answer, by the machine
	tail     tail
	commits  commitQueue
	tasks    sync.WaitGroup
	flushDue bool // tail must be synced before it can be committed (flush.messages)
	// state is the newest append that is not a barrier. stateNumber is its tail.number, or 0 if there is none.
	state       replica.Appended
	stateNumber int64
	barriers    barriers
}

type phase int8

const (
	loading phase = iota
	active
	ended
)

// queued is an event in the queue; call is nil where nobody waits.
type queued struct {
	event any
	token Token
	call  *Call
}

func newShard(c *Coordinator, topicID protocol.UUID, partition int32, epoch protocol.LeaderEpoch) *shard {
	return &shard{
		cfg: &c.cfg, log: c.log.With().Int32("partition", partition).Int32("leader_epoch", int32(epoch)).Logger(),
		topicID: topicID, partition: partition, epoch: epoch, loadProvenAt: time.Now(),
		wake: make(chan struct{}, 1), taskSlots: c.taskSlots, clock: &c.clock, lateness: &c.lateness, pending: make(map[Token]*Call),
		barriers: barriers{key: proof.BarrierKey(c.cfg.Topic)},
	}
}

// close ends the shard and answers what is queued; the loop answers the rest.
func (s *shard) close() {
	s.mu.Lock()
	if s.phase == ended {
		s.mu.Unlock()
		return
	}
	s.phase = ended
	queue := s.queue
	s.queue = nil
	cancel := s.cancel
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
	refuse(queue)
}

func refuse(queue []queued) {
	for _, q := range queue {
		if q.call != nil {
			q.call.decided <- decision{err: protocol.ErrNotCoordinator}
		}
	}
}

// freshProof is what an event needs unless it is wrapped.
var freshProof = &proof.Event{Level: proof.Fresh}

func (s *shard) submit(event any) *Call {
	needs := freshProof
	if wrapped, ok := event.(proof.Event); ok {
		event, wrapped.Event = wrapped.Event, nil
		needs = new(wrapped)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.phase == ended:
		return refused(protocol.ErrNotCoordinator)
	case s.phase == loading && needs.Level == proof.Recent && time.Since(s.loadProvenAt) >= proof.Lease:
		// A classic heartbeat succeeds during a load, and that of a replaced coordinator may never end.
		return refused(protocol.ErrCoordinatorNotAvailable)
	case s.phase == loading, s.calls >= s.cfg.QueueLength:
		return refused(protocol.ErrCoordinatorLoadInProgress)
	}
	s.tokens++
	s.calls++
	call := &Call{
		decided: make(chan decision, 1), patience: s.cfg.CommitTimeout, proof: needs, appends: s.appends.Load(), waiters: &s.waiters,
	}
	s.queue = append(s.queue, queued{event: event, token: s.tokens, call: call})
	s.signal()
	return call
}

func (s *shard) tell(event any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.phase != ended {
		s.queue = append(s.queue, queued{event: event})
		s.signal()
	}
}

func (s *shard) signal() {
	wait.Signal(s.wake)
}

// take empties the queue.
func (s *shard) take() []queued {
	s.mu.Lock()
	defer s.mu.Unlock()
	queue := s.queue
	s.queue, s.calls = nil, 0
	return queue
}

// begin tells the shard how its loop is stopped; false where it ended before.
func (s *shard) begin(cancel context.CancelFunc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel = cancel
	return s.phase != ended
}

// run is the loop: load, then one event after the other until the shard ends.
func (s *shard) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !s.begin(cancel) {
		return
	}
	defer s.end()
	if !s.takeOver(ctx) {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s.prove(ctx)
		s.flush()
		if ctx.Err() != nil {
			return
		}
		timer.Reset(s.timers.next(s.clock.Now()))
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		}
		// Requests go first, so that no session expires while its heartbeat is in the queue.
		now := s.clock.Now()
		s.handle(ctx, s.take())
		for event, ok := s.timers.due(now); ok; event, ok = s.timers.due(now) {
			s.follow(ctx, s.machine.Handle(time.Now(), NoToken, event))
		}
	}
}

// end answers all who wait.
func (s *shard) end() {
	s.close()
	for token, call := range s.pending {
		delete(s.pending, token)
		call.decided <- decision{err: protocol.ErrNotCoordinator}
	}
	s.commits.running.Wait()
	s.tasks.Wait()
	s.refuseHeld()
	s.releaseMachine()
	s.log.Info().Msg("unloaded the coordinator partition")
}

// follow does what an outcome asks for.
func (s *shard) follow(ctx context.Context, o Outcome) {
	for {
		var err error
		if len(o.Records) > 0 {
			if err = s.append(&o); err != nil {
				// A producer gets the error itself, and is often its cause. A leader change needs no operator.
				// An ISR is too small while a cluster starts, and health reports it if that lasts.
				if o.Producer == nil && !errors.Is(err, protocol.ErrNotLeaderForPartition) && !errors.Is(err, protocol.ErrNotEnoughReplicas) {
					s.log.Warn().Err(err).Msg("failed to append coordinator records")
				}
				err = clientError(err)
			}
		}
		for _, t := range o.Timers {
			s.timers.set(t, s.clock.Now())
		}
		for _, r := range o.Replies {
			if err != nil && o.Then == nil {
				r.Answer, r.Err = nil, err
			}
			s.reply(r)
		}
		if err == nil && o.AfterCommit != nil {
			s.afterCommit(ctx, o.AfterCommit)
		}
		for _, task := range o.Tasks {
			s.start(ctx, task)
		}
		if o.Then == nil {
			return
		}
		o = o.Then(err)
	}
}

// start runs a task as soon as a slot is free, and hands its result to the machine.
func (s *shard) start(ctx context.Context, task func() any) {
	s.tasks.Go(func() {
		select {
		case s.taskSlots <- struct{}{}:
			s.tell(task())
			<-s.taskSlots
		case <-ctx.Done():
		}
	})
}

// reply takes the machine's reply to a call.
func (s *shard) reply(r Reply) {
	call, ok := s.pending[r.To]
	if !ok {
		if r.To != NoToken {
			panic(fmt.Sprintf("coordinator: call %d of %s-%d received two replies", r.To, s.cfg.Topic, s.partition))
		}
		return
	}
	delete(s.pending, r.To)
	s.settle(call, r)
}

// decide returns a decision that depends on all changes so far.
func (s *shard) decide() decision {
	if s.stateNumber == 0 {
		return decision{}
	}
	return decision{from: s.replica, after: s.state}
}
