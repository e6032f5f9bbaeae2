package coordinator

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// confirmAfter is how long an append may stay uncommitted before the controller is asked too.
const confirmAfter = 500 * time.Millisecond

// lateness remembers that a shard's append was late. The shards share their followers, so for a while they
// all ask the controller at once. Otherwise a client that reads one group after the other would wait at each shard.
type lateness struct{ last atomic.Pointer[time.Time] }

// patience returns how long an append may stay uncommitted before the controller is asked.
func (l *lateness) patience() time.Duration {
	if last := l.last.Load(); last != nil && time.Since(*last) < proof.Lease {
		return 0
	}
	return confirmAfter
}

// barriers holds the replies that wait for proof that the shard still leads (see package proof).
// It belongs to the loop.
type barriers struct {
	key      []byte            // nil if the topic has no barrier
	held     []heldReply       // for the next round
	round    *proofRound       // in progress, or nil
	last     *replica.Appended // the newest barrier, if one was written
	provenAt time.Time         // the shard led at this time
	// needsBarrier is set if the followers have not confirmed the last round.
	needsBarrier bool
}

// heldReply is a decision that lacks its proof.
type heldReply struct {
	call     *Call
	decision decision
	level    proof.Level
}

// tail is the shard's newest append.
type tail struct {
	replica.Appended
	// number and began are the value of shard.appends and the time when the append began.
	number int64
	began  time.Time
}

// proves reports whether the commit of the append is enough for a reply.
func (t tail) proves(h heldReply) bool {
	return t.number > h.call.appends || (h.level == proof.Recent && time.Since(t.began) < proof.Lease)
}

// proofRound is one attempt to prove held replies. It belongs to its goroutine, which sends it to
// the loop when it has ended.
type proofRound struct {
	held     []heldReply // afterwards, those that need a later round
	tail     tail
	refused  error // why no barrier could be appended, or nil
	provenAt time.Time
	// asksFollowers is set if the round has no append to wait for.
	asksFollowers bool
}

// isOnlyReplica reports whether no other broker could replace this one.
func (s *shard) isOnlyReplica() bool { return len(s.registration.Load().Replicas) == 1 }

// settle decides a call, or holds its reply for a proof.
func (s *shard) settle(call *Call, r Reply) {
	if r.Committed && !s.knowsCommits() {
		// The machine may have taken acknowledged records for uncommitted. A proof would not show that, because the
		// followers and the controller learn later of a failed log directory or a new leader.
		call.decided <- decision{err: protocol.ErrNotCoordinator}
		return
	}
	level := call.proof.Needed(r.Answer, r.Err)
	var d decision
	if !r.Immediate && !r.Committed && (level == proof.Fresh || !call.proof.Uncommitted) {
		d = s.decide()
	}
	d.answer, d.err = r.Answer, r.Err
	wrote := d.from != nil && s.stateNumber > call.appends // the commit that it waits for is its proof
	d.readOnly = !wrote
	switch {
	case wrote, r.Immediate, s.barriers.key == nil, s.isOnlyReplica(),
		level == proof.None,
		level == proof.Recent && time.Since(s.barriers.provenAt) < proof.Lease:
		call.decided <- d
	default:
		s.barriers.held = append(s.barriers.held, heldReply{call, d, level})
	}
}

// prove starts a round for the held replies. There is one round at a time, so concurrent reads
// share a barrier.
func (s *shard) prove(ctx context.Context) {
	b := &s.barriers
	if len(b.held) == 0 || b.round != nil {
		return
	}
	round := &proofRound{held: b.held}
	if slices.ContainsFunc(b.held, func(h heldReply) bool { return !s.tail.proves(h) }) {
		// A follower outside the ISR is probably down, and would only delay the proof.
		registration := s.registration.Load()
		round.asksFollowers = s.cfg.AskFollowers != nil && !b.needsBarrier && len(registration.ISR) == len(registration.Replicas)
		if !round.asksFollowers {
			round.refused = s.maybeAppendBarrier()
		}
	}
	round.tail = s.tail
	b.held, b.round = nil, round
	s.tasks.Go(func() {
		s.runRound(ctx, round)
		s.tell(round)
	})
}

// maybeAppendBarrier appends a barrier unless the previous one is uncommitted, so that the log of a
// replaced coordinator does not grow.
func (s *shard) maybeAppendBarrier() error {
	b := &s.barriers
	if b.last != nil {
		done, err := s.replica.Committed(*b.last)
		if !done && !isCommittedBelowMinISR(err) {
			return err
		}
	}
	// No reply depends on a barrier, which may never be committed.
	state, number := s.state, s.stateNumber
	err := s.append(&Outcome{Records: []Record{{Key: b.key}}, Mandatory: true})
	s.state, s.stateNumber = state, number
	if err == nil {
		b.last = new(s.tail.Appended)
	}
	return err
}

// runRound waits for a proof, and sends the replies that it covers. It runs beside the loop, so a
// pause does not delay them.
func (s *shard) runRound(ctx context.Context, round *proofRound) {
	began := time.Now()
	var confirmed bool
	var err error
	if !round.asksFollowers {
		confirmed, err = s.awaitProof(ctx, round)
	} else if confirmed = s.cfg.AskFollowers(ctx, s.registration.Load()); !confirmed {
		return
	}
	switch {
	case ctx.Err() != nil:
		return // the shard ends, and refuses the calls
	case confirmed:
		round.provenAt = began
	case err == nil:
		round.provenAt = round.tail.began
	}
	round.held = slices.DeleteFunc(round.held, func(h heldReply) bool {
		switch {
		case err != nil:
			h.call.decided <- decision{err: clientError(err)}
		case confirmed, round.tail.proves(h):
			h.call.decided <- h.decision
		default:
			return false
		}
		return true
	})
}

// awaitProof waits until the round's append is committed, or the controller has confirmed the
// leader epoch. The controller is asked only if the append was refused or is late.
func (s *shard) awaitProof(ctx context.Context, round *proofRound) (confirmed bool, err error) {
	deadline := time.Now().Add(s.cfg.CommitTimeout)
	awaitTail := func(ctx context.Context, deadline time.Time) error {
		if round.refused != nil {
			return round.refused
		}
		err := AwaitCommit(ctx, s.replica, round.tail.Appended, deadline)
		if isCommittedBelowMinISR(err) {
			return nil
		}
		return err
	}
	confirmer, ok := s.replica.(Confirmer)
	if !ok {
		return false, awaitTail(ctx, deadline)
	}
	if err := awaitTail(ctx, round.tail.began.Add(s.lateness.patience())); err == nil {
		return false, nil
	} else if errors.Is(err, protocol.ErrRequestTimedOut) && time.Since(round.tail.began) >= confirmAfter {
		s.lateness.last.Store(new(time.Now()))
	}

	// Either proof ends the wait for the other.
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var committing sync.WaitGroup
	committed := false
	if round.refused == nil {
		committing.Go(func() {
			committed = awaitTail(ctx, deadline) == nil
			if committed {
				cancel()
			}
		})
	}
	err = confirmer.ConfirmLeader(ctx, s.epoch)
	if err == nil || errors.Is(err, protocol.ErrNotLeaderForPartition) {
		cancel()
	}
	committing.Wait()
	switch {
	case err == nil:
		return true, nil
	case committed:
		return false, nil
	case errors.Is(err, protocol.ErrNotLeaderForPartition):
		return false, err
	}
	return false, protocol.ErrRequestTimedOut
}

// endRound takes back the replies that a round has left.
func (s *shard) endRound(round *proofRound) {
	b := &s.barriers
	b.round, b.held = nil, append(round.held, b.held...)
	b.needsBarrier = round.asksFollowers && len(round.held) > 0
	if round.provenAt.After(b.provenAt) {
		b.provenAt = round.provenAt
	}
}

// refuseHeld ends all held replies. The round's goroutine must have returned.
func (s *shard) refuseHeld() {
	if round := s.barriers.round; round != nil {
		s.endRound(round)
	}
	for _, h := range s.barriers.held {
		h.call.decided <- decision{err: protocol.ErrNotCoordinator}
	}
}

// confirmWhileLoading renews loadProvenAt until ctx ends. A load waits for as long as the log's
// last records are uncommitted, and the members should stay in their groups meanwhile.
func (s *shard) confirmWhileLoading(ctx context.Context) {
	for wait.Sleep(ctx, proof.Lease/3) {
		partition, _ := s.cfg.Partition(s.topicID, s.partition)
		confirmer, ok := partition.(Confirmer)
		began := time.Now()
		if ok && confirmer.ConfirmLeader(ctx, s.epoch) == nil {
			s.mu.Lock()
			s.loadProvenAt = began
			s.mu.Unlock()
		}
	}
}

// Confirmer is a Partition that can have its leadership confirmed without a record.
type Confirmer interface {
	// ConfirmLeader returns nil if this broker led in the epoch at some time during the call, and
	// protocol.ErrNotLeaderForPartition if it has been replaced. Other errors decide nothing.
	ConfirmLeader(ctx context.Context, epoch protocol.LeaderEpoch) error
}
