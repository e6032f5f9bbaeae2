package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// The metadata log defines the voters of a dynamic quorum, and the leader makes Raft's membership
// follow it, one change at a time. A new voter is added as a non-voter, and promoted once it has
// caught up. A Raft member that the log does not list is removed. An invited node is a non-voter
// that catches up before the log lists it as a voter. After a crash at any point, the next leader
// finds the remaining difference.
//
// A leader that the log does not list transfers its leadership, and the new leader removes it. If
// it removed itself and crashed before the others had that entry, they would still need its vote,
// while it would neither stand for election nor vote for their shorter logs.

// reconcileBackoff is the delay before a change that failed or had to wait is retried.
const reconcileBackoff = 50 * time.Millisecond

// caughtUpAge is how recently a server must have had the whole log to count as caught up.
const caughtUpAge = time.Second

// errTransfer ends a session after a failed leadership transfer, which can leave the library
// permanently unable to lead (#696).
var errTransfer = errors.New("handing over the leadership failed")

// pokeReconcile signals that the voters or members may have changed. It does not block.
func (s *session) pokeReconcile() { wait.Signal(s.reconcile) }

// reconcileMembers makes Raft's membership follow the voters in the log until ctx is done.
func (s *session) reconcileMembers(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.reconcile:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		s.recordEndpoints()
		if s.isReadmitted() {
			s.requestRestart(errReadmitted)
		}
		if s.e.lacksPin.Swap(false) {
			s.e.learnPins(ctx)
		}
		if again := s.reconcileOnce(ctx); again {
			timer.Reset(reconcileBackoff)
		}
	}
}

// recordEndpoints stores the endpoints of the voters in the log. Raft needs a removed voter until
// its membership has changed too, even if this node restarts in between.
func (s *session) recordEndpoints() {
	voters := s.e.voters.list()
	if !s.e.voters.dynamic() || slices.Equal(voters, s.recorded) {
		return
	}
	for _, v := range voters {
		if s.e.pins.recordEndpoint(v) != nil {
			return // the engine has failed
		}
	}
	s.recorded = voters
}

// resignOnRequest serves Engine.Resign. It has its own goroutine, because a membership change waits
// for the state machine, which may be the very thing that hangs. If the reason is a fault, the caller
// of Resign logs it.
func (s *session) resignOnRequest(ctx context.Context) {
	for wait.Receive(ctx, s.resigning) {
		s.transferLeadership(ctx, "resigning as the active controller")
	}
}

// reconcileOnce makes one change, and reports whether there is more to do.
func (s *session) reconcileOnce(ctx context.Context) bool {
	l, _ := s.e.leadership.current()
	if !l.Leading {
		return false
	}
	for _, v := range s.e.voters.list() {
		// Without a pin, a former static voter that is down would look like a new one.
		if _, wasStatic := s.member(serverID(v.ID)); wasStatic {
			s.e.pinIfUnknown(v.peer())
		}
	}
	members := s.servers()
	next, ok := nextChange(s.serverOf, members, s.e.voters.list(), s.e.voters.invitedList(), s.own)
	if !ok {
		s.e.resigned.Store(0)
		s.settle(ctx, l.Epoch, members)
		return false
	}
	var future raft.Future
	switch next.do {
	case changeAddNonVoter:
		s.e.acks.forget(next.id) // it may have been a member a moment ago, and have stopped since
		future = s.raft.AddNonvoter(next.id, raft.ServerAddress(next.id), 0, enqueueStep)
	case changePromote:
		if !s.caughtUp(next.id) {
			return true
		}
		future = s.raft.AddVoter(next.id, raft.ServerAddress(next.id), 0, enqueueStep)
	case changeRemove:
		future = s.raft.RemoveServer(next.id, 0, enqueueStep)
	case changeResign:
		if term := s.raft.CurrentTerm(); s.e.resigned.CompareAndSwap(0, term) || s.e.resigned.Load() == term {
			s.transferAfterRemoval(ctx)
			return true
		}
		// This node was elected again. A successor of an earlier release may need its vote, but no
		// longer know its address.
		future = s.raft.RemoveServer(next.id, 0, enqueueStep)
	}
	err := s.call(ctx, func() raft.Future { return future })
	s.e.log.Info().Err(err).Str("server", string(next.id)).Msg("quorum: " + next.do.String())
	s.e.membersChanged.Notify()
	return true
}

type change int

const (
	changeAddNonVoter change = iota
	changePromote
	changeRemove
	changeResign
)

func (c change) String() string {
	return [...]string{"added a non-voter", "promoted a non-voter", "removed a member", "this node hands over the leadership"}[c]
}

type memberChange struct {
	do change
	id raft.ServerID
}

// nextChange returns the next change that brings the members closer to the voters. Additions come
// before removals.
func nextChange(
	serverOf func(Voter) raft.ServerID, members []raft.Server, voters, invited []Voter, own raft.ServerID,
) (memberChange, bool) {
	if len(voters) == 0 || voters[0].DirectoryID == protocol.ZeroUUID {
		return memberChange{}, false
	}
	wanted := make(map[raft.ServerID]bool) // true for a voter, false for an invited node
	for _, v := range invited {
		wanted[serverOf(v)] = false
	}
	for _, v := range voters {
		wanted[serverOf(v)] = true
	}
	have := make(map[raft.ServerID]raft.ServerSuffrage)
	for _, m := range members {
		have[m.ID] = m.Suffrage
	}
	for _, v := range slices.Concat(voters, invited) {
		id := serverOf(v)
		suffrage, ok := have[id]
		switch {
		case !ok:
			return memberChange{changeAddNonVoter, id}, true
		case suffrage != raft.Voter && wanted[id]:
			return memberChange{changePromote, id}, true
		}
	}
	for _, m := range members {
		if _, ok := wanted[m.ID]; !ok && m.ID != own {
			return memberChange{changeRemove, m.ID}, true
		}
	}
	if _, ok := wanted[own]; !ok {
		return memberChange{changeResign, own}, true
	}
	return memberChange{}, false
}

// serverOf returns the server ID that a voter has, or would have, in Raft. A voter that started
// with its node ID keeps that ID as long as its directory is the pinned one.
func (s *session) serverOf(v Voter) raft.ServerID {
	plain := serverID(v.ID)
	if v.DirectoryID == protocol.ZeroUUID {
		return plain
	}
	pinned := s.e.pins.of(v.ID)
	if v.ID == s.e.cfg.NodeID {
		pinned = s.e.cfg.DirectoryID
	}
	if _, ok := s.member(plain); ok && pinned == v.DirectoryID {
		return plain
	}
	return v.peer().server()
}

// caughtUp reports whether a server had the whole log within the last caughtUpAge.
func (s *session) caughtUp(id raft.ServerID) bool {
	return time.Since(s.e.acks.in(id, s.raft.CurrentTerm()).caughtUp) < caughtUpAge
}

// transferAfterRemoval transfers the leadership to another voter, once no entry is in flight.
func (s *session) transferAfterRemoval(ctx context.Context) {
	select {
	case s.e.turn <- struct{}{}:
		defer func() { <-s.e.turn }()
	case <-ctx.Done():
		return
	}
	s.transferLeadership(ctx, "this node is no longer a voter; transferring leadership")
}

// transferLeadership logs msg and transfers the leadership, if this node leads and has a successor.
func (s *session) transferLeadership(ctx context.Context, msg string) {
	if to, ok := s.successor(); ok && s.raft.State() == raft.Leader {
		s.e.log.Info().Str("to", string(to.ID)).Msg(msg)
		s.transferTo(ctx, to)
	}
}

// transferTo transfers the leadership to a server. If that fails, the session ends.
func (s *session) transferTo(ctx context.Context, successor raft.Server) {
	if err := s.requestTransfer(ctx, successor); err != nil && ctx.Err() == nil && s.e.fail.get() == nil {
		s.requestRestart(fmt.Errorf("%w: %w", errTransfer, err))
	}
}

// requestRestart ends the session, so that the engine starts another. It does not block.
func (s *session) requestRestart(cause error) {
	select {
	case s.restart <- cause:
	default:
	}
}

// Invite makes the leader replicate to a node that is about to become a voter.
func (e *Engine) Invite(v Voter) {
	e.voters.invite(v)
	e.pokeReconcile()
}

// Uninvite undoes Invite. A node that has become a voter by then stays a member.
func (e *Engine) Uninvite(v Voter) {
	e.voters.uninvite(v)
	e.pokeReconcile()
}

func (e *Engine) pokeReconcile() {
	if s := e.session.Load(); s != nil {
		s.pokeReconcile()
	}
}

// Membership is a server's status in Raft.
type Membership struct {
	Member, Votes, CaughtUp bool
}

// Member returns the Raft status of a voter or an invited node. The channel is closed at the next
// membership change that this leader makes.
func (e *Engine) Member(v Voter) (Membership, <-chan struct{}) {
	changed := e.membersChanged.Changed()
	s := e.session.Load()
	if s == nil {
		return Membership{}, changed
	}
	id := s.serverOf(v)
	m, ok := s.member(id)
	return Membership{Member: ok, Votes: ok && m.Suffrage == raft.Voter, CaughtUp: s.caughtUp(id)}, changed
}

// IsMember reports whether this node is a member of the quorum, according to its own log. known is
// false while Raft is not running.
func (e *Engine) IsMember() (member, known bool) {
	s := e.session.Load()
	if s == nil {
		return false, false
	}
	_, member = s.member(s.own)
	return member, true
}

// Directory returns the directory ID with which a voter of a static quorum has been seen. If this
// node has not seen it, it asks the other voters, and a later call may succeed.
func (e *Engine) Directory(id protocol.NodeID) (protocol.UUID, bool) {
	directory, known := e.directory(id)
	if !known {
		e.lacksPin.Store(true)
		e.pokeReconcile()
	}
	return directory, known
}

func (e *Engine) directory(id protocol.NodeID) (protocol.UUID, bool) {
	if id == e.cfg.NodeID {
		return e.cfg.DirectoryID, true
	}
	d := e.pins.of(id)
	return d, d != protocol.ZeroUUID
}

// Resign transfers the leadership to a voter that has the whole log, if this node leads and there
// is one. It does not wait, and works even if the state machine is blocked.
func (e *Engine) Resign() {
	if s := e.session.Load(); s != nil && s.raft.State() == raft.Leader {
		wait.Signal(s.resigning)
	}
}
