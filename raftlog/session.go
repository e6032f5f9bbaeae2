package raftlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/quorumstate"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// drainTimeout is how long a shutdown waits for the entry in flight.
const drainTimeout = 2 * time.Second

// handoverTimeout is how long a shutdown waits for the transfer of the leadership. It expires only
// if a disk hangs.
const handoverTimeout = 4 * time.Second

// stopTimeout is how long a shutdown waits for the library. It expires only if the state machine or
// the disk hangs.
const stopTimeout = 10 * time.Second

// session is one run of the library, from NewRaft to its shutdown.
type session struct {
	e         *Engine
	own       raft.ServerID // this node's server ID
	raft      *raft.Raft
	fsm       *fsm
	streams   *streams
	trans     *transport
	notifier  *commitNotifier
	detect    *detector     // nil without Config.FastFailureDetection
	wake      chan struct{} // size 1: the leadership may have changed
	reconcile chan struct{} // size 1: voters or members may have changed
	resigning chan struct{} // size 1: Engine.Resign was called
	observed  chan struct{} // size 1: the library has reported an event, such as a change of its state
	restart   chan error    // size 1: the library must be restarted
	ended     chan struct{} // closed when the library has been shut down

	settled atomic.Pointer[[]raft.Server] // see settle
	// recorded are the voters whose endpoints are in the store. It belongs to reconcileMembers.
	recorded []Voter
}

// elect starts an election at once if this node is a voter, and reports whether it is.
func (s *session) elect(ctx context.Context) bool {
	if _, votes := s.membership(s.own); !votes {
		return false
	}
	return s.trans.inject(ctx, &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}})
}

func (s *session) view() leaderView {
	r := s.trans.raft.Load()
	if r == nil {
		return leaderView{leader: protocol.NoNode}
	}
	_, leader := r.LeaderWithID()
	return leaderView{leader: nodeOf(leader), term: r.CurrentTerm(), contact: r.LastContact()}
}

// poke wakes watch. It never blocks: Raft's main loop calls it.
func (s *session) poke() { wait.Signal(s.wake) }

// newSession assembles a session without starting it. ctx ends when the session begins to stop.
func (e *Engine) newSession(ctx context.Context) *session {
	s := &session{
		e: e, own: e.own, fsm: newFSM(e.cfg.StateMachine, e.fail, e.applied, e.logs.watchApply),
		wake: make(chan struct{}, 1), reconcile: make(chan struct{}, 1), restart: make(chan error, 1),
		resigning: make(chan struct{}, 1), observed: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	s.fsm.applying, s.fsm.installed, s.fsm.offsets = s.pokeReconcile, e.logs.installed, &e.offsets
	s.streams = newStreams(&e.cfg, e.own, e.voters, e.pins)
	s.streams.store, s.streams.member, s.streams.counts = e.store, s.membership, &e.counts
	s.trans = newTransport(s.streams, rpcTimeout, e.log, &e.acks)
	s.trans.verify = e.cfg.Verify
	s.trans.guard = &divergenceGuard{logs: e.logs, sm: e.cfg.StateMachine, fail: e.fail}
	s.notifier = newCommitNotifier(e.own, s.trans, &e.acks)
	s.trans.acked, s.fsm.committed = s.notifier.acked, s.notifier.committed
	if e.cfg.FastFailureDetection {
		s.detect = newDetector(&e.cfg, e.voters, e.log)
		s.detect.view = s.view
		s.detect.elect = func() {
			if s.elect(ctx) {
				e.fastElections.Add(1)
			}
		}
		s.streams.ended = s.detect.lost
	}
	return s
}

// runSession starts the library and returns after it has stopped. The result is nil if ctx is done,
// errSnapshotLoop, errTransfer, errReadmitted, or the fatal error.
func (e *Engine) runSession(ctx context.Context) error {
	watchCtx, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	s := e.newSession(watchCtx)
	// Unbuffered, so that the library waits until its notification is received.
	notify := make(chan bool)
	if err := s.start(notify); err != nil {
		_ = s.trans.Close()
		return err
	}

	var background, watcher sync.WaitGroup
	if e.cfg.SilenceTimeout > 0 {
		silent := newSilence(s, &background)
		s.trans.polled = silent.grant
		watcher.Go(func() { silent.run(watchCtx) })
	}
	background.Go(s.trans.forward)
	background.Go(func() { s.receiveNotifications(notify) })
	s.notifier.start = func(peer raft.ServerID, wake <-chan struct{}) {
		background.Go(func() { s.notifier.run(peer, wake, s.ended) })
	}
	watcher.Go(func() { s.watch(watchCtx) })
	watcher.Go(func() { s.reconcileMembers(watchCtx) })
	watcher.Go(func() { s.resignOnRequest(watchCtx) })
	if s.detect != nil {
		watcher.Go(func() { s.detect.run(watchCtx) })
		watcher.Go(func() { s.resignWhenStalled(watchCtx) })
	}
	if s.alone() {
		// No other node can have been elected, so there is no need to wait for a timeout.
		background.Go(func() { s.elect(watchCtx) })
	}
	e.session.Store(s)

	var err error
	select {
	case <-ctx.Done():
	case <-e.fail.dead:
		err = e.fail.get()
	case <-s.fsm.looping:
		err = errSnapshotLoop
	case err = <-s.restart:
	}

	stopWatch()
	watcher.Wait()
	e.leadership.notify(false)
	if err == nil {
		s.drain()
		s.resign(ctx)
	}
	stopped := s.shutdown(ctx.Done())
	close(s.ended)
	if !stopped {
		e.logs.hung.Store(true)
		return cmp.Or(err, e.fail.get(), fmt.Errorf("raft has not stopped after %s: the state machine or the disk hangs", stopTimeout))
	}
	background.Wait()
	e.applied = s.fsm.applied.Load()
	e.session.Store(nil)
	// The next session knows no leader. If this node has no vote, no event of the library would publish that.
	e.leadership.follow(protocol.NoNode, e.leadership.elected().Epoch)
	if err == nil {
		err = e.fail.get()
	}
	return err
}

// resignWhenStalled gives up the leadership when a write to the Raft store hangs. The library
// cannot transfer it, because its main loop waits for that write while its heartbeats continue. So
// the transport stops sending for the rest of the term, and the other voters hold an election.
func (s *session) resignWhenStalled(ctx context.Context) {
	for {
		select {
		case <-s.e.logs.stalled:
		case <-ctx.Done():
			return
		}
		if term := s.raft.CurrentTerm(); s.raft.State() == raft.Leader && s.trans.silenced.Swap(term) != term {
			s.e.log.Error().Dur("waited", leaderDeadline).Msg("a write to the Raft store hangs; resigning as the active controller. Check the disk of metadata.log.dir")
			s.e.leadership.resign(protocol.ControllerEpoch(term))
		}
	}
}

// start starts the library, which restores the newest snapshot on this goroutine.
func (s *session) start(notify chan<- bool) (err error) {
	e := s.e
	defer func() {
		// The library panics on some invalid data that it reads at startup.
		if r := recover(); r != nil {
			err = fmt.Errorf("start raft: %v", r)
		}
		if ferr := e.fail.get(); ferr != nil {
			err = ferr
		}
	}()
	e.stable.onChange(s.poke)
	e.logs.start()
	s.raft, err = raft.NewRaft(e.cfg.library(e.own, notify), s.fsm, e.logs, e.stable, e.snaps, s.trans)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	e.logs.guarded.Store(true)
	s.fsm.started.Store(true)
	s.trans.raft.Store(s.raft)
	// An observer without a channel never blocks or drops an event, because its filter is called
	// for each one.
	s.raft.RegisterObserver(raft.NewObserver(nil, false, func(*raft.Observation) bool {
		s.poke()
		wait.Signal(s.observed)
		return false
	}))
	if !e.voters.dynamic() && e.cfg.static() {
		if err := sameVoters(&e.cfg, s.raft.GetConfiguration().Configuration(), e.logs.db); err != nil {
			s.shutdown(nil)
			return err
		}
	}
	return nil
}

// receiveNotifications drains the library's leadership channel, on which the library blocks. This
// goroutine never calls the library.
func (s *session) receiveNotifications(notify <-chan bool) {
	for {
		select {
		case leading := <-notify:
			s.e.leadership.notify(leading)
			s.poke()
		case <-s.ended:
			return
		}
	}
}

// leader returns the leader and its term. The library forgets the leader before it changes the
// term, so the two are consistent if the term has not changed between the reads. Observers receive
// both, and a Kafka broker would stop if it saw two leaders in one epoch.
func (s *session) leader() (protocol.NodeID, uint64) {
	for {
		term := s.raft.CurrentTerm()
		_, leader := s.raft.LeaderWithID()
		if s.raft.CurrentTerm() == term {
			return nodeOf(leader), term
		}
	}
}

// watch reacts to leadership changes. It assumes the leadership or publishes the other leader, and
// updates quorum-state.
func (s *session) watch(ctx context.Context) {
	e := s.e
	var taken uint64
	written := quorumstate.State{LeaderID: protocol.NoNode}
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		s.notifier.follow(s.servers())
		s.pokeReconcile()
		leading, seq := e.leadership.lastNotification()
		switch {
		case !leading:
			if taken != 0 {
				e.log.Info().Msg("no longer controller")
				taken = 0
			}
			leader, term := s.leader()
			e.leadership.follow(leader, protocol.ControllerEpoch(term))
			if s.detect != nil {
				s.detect.follow(leader)
			}
		case seq != taken && s.assumeLeadership(ctx, seq):
			taken = seq
			s.pokeReconcile() // the previous leader may have left a change incomplete
		}
		l := e.leadership.elected()
		isWritten := l.Leader == written.LeaderID && l.Epoch == written.LeaderEpoch
		if l.Leader == protocol.NoNode || isWritten {
			continue
		}
		written = newQuorumState(l.Leader, l.Epoch, e.voters.list())
		// The file is on the store's disk, so it has the store's deadline.
		state := written
		if err := e.logs.write("update "+sidefile.QuorumState.Name, func() error { return state.Write(e.cfg.FS, e.cfg.Dir) }); err != nil {
			return
		}
		if !l.Leading {
			e.log.Info().Int32("leader", int32(l.Leader)).Int32("epoch", int32(l.Epoch)).Msg("following a controller")
		}
	}
}

// assumeLeadership proposes the first entry of a term, and publishes the leadership once that
// entry, and so every earlier one, is applied here.
func (s *session) assumeLeadership(ctx context.Context, seq uint64) bool {
	e := s.e
	if !e.cfg.static() && (e.cfg.LogVoters == nil || len(e.cfg.LogVoters()) == 0) {
		// The first entry lists the voters unless the log already does. Apply all earlier entries
		// to find out.
		if err := s.call(ctx, func() raft.Future { return s.raft.Barrier(0) }); err != nil {
			return false
		}
	}
	for ctx.Err() == nil {
		// The term may be newer than the notification, and may end before the entry is appended.
		// The term of the appended entry decides.
		epoch := protocol.ControllerEpoch(s.raft.CurrentTerm())
		res, err := s.append(ctx, e.cfg.FirstEntry(epoch))
		if err != nil {
			e.log.Info().Err(err).Int32("epoch", int32(epoch)).Msg("lost the leadership before its first entry")
			return false
		}
		if res.term != uint64(epoch) {
			continue
		}
		if res.offset == Skipped {
			e.fail.set(fmt.Errorf("the state machine skipped the first entry of epoch %d", epoch))
			return false
		}
		gone := protocol.NoNode
		if s.detect != nil {
			gone = s.detect.replaced(uint64(epoch))
		}
		if !e.leadership.acquire(seq, Leadership{Leading: true, Epoch: epoch, Leader: e.cfg.NodeID, Offset: res.offset, Gone: gone}) {
			return false
		}
		e.log.Info().Int32("epoch", int32(epoch)).Int64("offset", res.offset).Msg("elected controller")
		return true
	}
	return false
}

// alone reports whether this node is the only voter.
func (s *session) alone() bool {
	voters := slices.DeleteFunc(slices.Clone(s.servers()), func(m raft.Server) bool { return m.Suffrage != raft.Voter })
	return len(voters) == 1 && voters[0].ID == s.own
}

// servers returns the latest membership in this node's log.
func (s *session) servers() []raft.Server { return s.raft.GetConfiguration().Configuration().Servers }

// membership returns a server's status in the latest membership in this node's log.
func (s *session) membership(id raft.ServerID) (member, votes bool) {
	if s.trans.raft.Load() == nil {
		return false, false
	}
	m, ok := s.member(id)
	return ok, ok && m.Suffrage == raft.Voter
}

func (s *session) member(id raft.ServerID) (raft.Server, bool) {
	return findMember(s.servers(), id)
}

func findMember(servers []raft.Server, id raft.ServerID) (raft.Server, bool) {
	i := slices.IndexFunc(servers, func(m raft.Server) bool { return m.ID == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// drain waits for the entry in flight, so that its proposer learns the outcome. It keeps the turn,
// so that no other entry follows.
func (s *session) drain() {
	timer := time.NewTimer(drainTimeout)
	defer timer.Stop()
	select {
	case s.e.turn <- struct{}{}:
	case <-s.e.fail.dead:
	case <-timer.C:
	}
}

// resign transfers the leadership to a voter that has the whole log, so that a clean shutdown of
// the leader costs a few milliseconds instead of an election timeout. A transfer can leave the
// library unable to lead (#696), which does not matter during shutdown.
func (s *session) resign(ctx context.Context) {
	if s.raft.State() != raft.Leader {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handoverTimeout)
	defer cancel()
	if srv, ok := s.successor(); ok {
		if err := s.requestTransfer(ctx, srv); err != nil {
			s.e.log.Info().Err(err).Str("to", string(srv.ID)).Msg("could not hand over the leadership")
		}
	}
}

func (s *session) requestTransfer(ctx context.Context, to raft.Server) error {
	return s.call(ctx, func() raft.Future { return s.raft.LeadershipTransferToServer(to.ID, to.Address) })
}

// successor returns another voter that has the whole log.
func (s *session) successor() (raft.Server, bool) {
	last, term := s.raft.LastIndex(), s.raft.CurrentTerm()
	for _, srv := range s.servers() {
		if srv.ID != s.own && srv.Suffrage == raft.Voter && s.e.acks.in(srv.ID, term).index >= last {
			return srv, true
		}
	}
	return raft.Server{}, false
}

// replaceable reports whether this node leads and enough other voters respond to elect a new
// leader. It does not call the main loop, which may be blocked in a write.
func (s *session) replaceable() bool {
	if s.raft.State() != raft.Leader {
		return false
	}
	term := s.raft.CurrentTerm()
	var voters, responding int
	for _, srv := range s.servers() {
		if srv.Suffrage != raft.Voter {
			continue
		}
		voters++
		if srv.ID != s.own && time.Since(s.e.acks.in(srv.ID, term).contact) < s.e.cfg.FetchTimeout {
			responding++
		}
	}
	return responding > voters/2
}

// shutdown stops the library and closes its connections. It returns false if that times out. Until the engine
// stops, a slow disk gets as much time as a write has, so that a restart of Raft does not end the node.
func (s *session) shutdown(engineStops <-chan struct{}) bool {
	future := s.raft.Shutdown()
	_ = s.trans.Close()
	done := make(chan struct{})
	go func() {
		_ = future.Error()
		s.streams.wait()
		close(done)
	}()
	select {
	case <-done:
	case <-engineStops:
	case <-s.e.fail.dead:
	case <-time.After(s.e.cfg.StoreTimeout - stopTimeout):
	}
	select {
	case <-done:
		return true
	case <-time.After(stopTimeout):
		return false
	}
}
