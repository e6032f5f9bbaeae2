package coordinator

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/replica"
)

// barriers holds the replies that wait for proof that the shard still leads (see package proof).
// It belongs to the loop.
type barriers struct {
	key  []byte // nil if the topic has no barrier
	held []heldReply
	// last is the newest barrier, if one was written. awaited is set while a goroutine waits for its commit.
	last    *replica.Appended
	awaited bool
}

// heldReply is a reply that no append has followed since its call arrived.
type heldReply struct {
	call  *Call
	reply Reply
}

// isOnlyReplica reports whether no other broker could replace this one.
func (s *shard) isOnlyReplica() bool { return len(s.registration.Load().Replicas) == 1 }

// isBelowMinISR reports whether the partition refuses appends because too few replicas are in sync.
func (s *shard) isBelowMinISR() bool {
	p := s.registration.Load()
	return len(p.ISR) < min(s.replica.Config().MinInSyncReplicas, len(p.Replicas))
}

// settle decides a call, or holds its reply for a barrier.
func (s *shard) settle(call *Call, r Reply) {
	level := call.proof.Needed(r.Answer, r.Err)
	switch {
	case level == proof.None, r.Immediate && level != proof.IfWritable, level == proof.IfWritable && s.isBelowMinISR():
		s.send(call, r, !r.Immediate)
	case s.lastNumber > call.appends, level == proof.Recent && s.written && time.Since(s.lastAt) < proof.Lease:
		s.send(call, r, true)
	case s.barriers.key == nil, s.isOnlyReplica():
		s.send(call, r, !r.Immediate)
	default:
		s.barriers.held = append(s.barriers.held, heldReply{call, r})
	}
}

// prove decides the held replies with an append that has followed their calls. It writes a barrier
// only when the previous one is committed, so concurrent reads share one, and the log of a replaced
// coordinator does not grow.
func (s *shard) prove(ctx context.Context) {
	b := &s.barriers
	if len(b.held) == 0 {
		return
	}
	s.sendProven()
	if len(b.held) == 0 {
		return
	}
	if b.last != nil {
		done, err := s.replica.Committed(*b.last)
		if err != nil {
			s.failHeld(err)
			return
		}
		if !done {
			s.awaitBarrier(ctx)
			return
		}
	}
	if err := s.append(&Outcome{Records: []Record{{Key: b.key}}, Mandatory: true}); err != nil {
		s.failHeld(err)
		return
	}
	b.last = new(s.last)
	s.sendProven()
}

// sendProven decides the held replies whose calls arrived before the last append.
func (s *shard) sendProven() {
	var rest []heldReply
	for _, h := range s.barriers.held {
		if s.lastNumber > h.call.appends {
			s.send(h.call, h.reply, true)
		} else {
			rest = append(rest, h)
		}
	}
	s.barriers.held = rest
}

// failHeld ends the held replies with the error that has prevented their proof.
func (s *shard) failHeld(err error) {
	for _, h := range s.barriers.held {
		if h.call.proof.Level == proof.IfWritable && s.isBelowMinISR() {
			s.send(h.call, h.reply, !h.reply.Immediate)
		} else {
			h.call.decided <- decision{err: clientError(err)}
		}
	}
	s.barriers.held = nil
}

// awaitBarrier has the loop woken when the last barrier is committed, or after the commit timeout.
func (s *shard) awaitBarrier(ctx context.Context) {
	b := &s.barriers
	if b.awaited {
		return
	}
	b.awaited = true
	partition, last := s.replica, *b.last
	s.tasks.Go(func() {
		s.tell(barrierEnded{AwaitCommit(ctx, partition, last, time.Now().Add(s.cfg.CommitTimeout))})
	})
}

// barrierEnded is the event of awaitBarrier.
type barrierEnded struct{ err error }

func (s *shard) endBarrier(e barrierEnded) {
	s.barriers.awaited = false
	if e.err != nil {
		s.failHeld(e.err)
	}
}
