package raftlog

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// The library uses a membership as soon as it is in a node's log. A change is safe to report only
// later, when the quorum would keep it without its leader and without the node that it removed.

// deliveryTimeout is how long a membership waits for a voter that responds, but lags.
const deliveryTimeout = 2 * time.Second

// deliveryPause is the interval at which the waits in this file poll.
const deliveryPause = 2 * time.Millisecond

// settle records that a membership is committed and has reached the voters that respond. A voter
// that has never heard of a new voter refuses to vote for it, so a bare majority is not enough. The
// caller leads epoch, and has no change in flight.
func (s *session) settle(ctx context.Context, epoch protocol.ControllerEpoch, members []raft.Server) {
	if s.isSettled(members) {
		return
	}
	term, index := uint64(epoch), s.raft.CommitIndex()
	lags := func(m raft.Server) bool {
		a := s.e.acks.in(m.ID, term)
		return m.ID != s.own && m.Suffrage == raft.Voter && a.index < index && time.Since(a.contact) < caughtUpAge
	}
	for begin := time.Now(); slices.ContainsFunc(members, lags) && time.Since(begin) < deliveryTimeout; {
		if !wait.Sleep(ctx, deliveryPause) {
			return
		}
	}
	// Only the loss of the leadership can have left an earlier change uncommitted.
	if s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term {
		s.settled.Store(&members)
		s.e.membersChanged.Notify()
	}
}

func (s *session) isSettled(members []raft.Server) bool {
	settled := s.settled.Load()
	return settled != nil && slices.Equal(*settled, members)
}

// Settled reports whether Raft's membership matches the voters, and this node, as the leader, has
// seen it committed and delivered. The quorum then needs no node but its voters.
func (e *Engine) Settled() bool {
	s := e.session.Load()
	if s == nil {
		return false
	}
	members := s.servers()
	_, more := nextChange(s.serverOf, members, e.voters.list(), e.voters.invitedList(), s.own)
	return !more && s.isSettled(members)
}

// holdRemoval delays an append that tells a member of its own removal, until that is committed.
// With the entry, the member would not stand for election, and would refuse its vote to the shorter
// logs of voters that still need it.
func (t *transport) holdRemoval(id raft.ServerID, req *raft.AppendEntriesRequest) error {
	r := t.raft.Load()
	for _, e := range req.Entries {
		// A membership of an earlier term may lack the member only because that has joined since.
		if r == nil || e.Type != raft.LogConfiguration || e.Term != req.Term {
			continue
		}
		members, err := decodeConfiguration(e.Data)
		if err != nil {
			return err
		}
		_, stays := findMember(members.Servers, id)
		for !stays && r.CommitIndex() < e.Index {
			if r.State() != raft.Leader || r.CurrentTerm() != req.Term || wait.IsClosed(t.closed) {
				return raft.ErrLeadershipLost
			}
			time.Sleep(deliveryPause)
		}
	}
	return nil
}
