package raftlog

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/raft"
)

// Raft assumes that two entries with the same index and term are equal, and lets a leader replace
// any others. Both rules fail if a majority of the voters was restored from old copies, because
// that majority reuses terms and lacks committed entries. A voter that has those entries would drop
// them, or apply the leader's entries on top of them. It stops instead, before it has changed
// anything. The state machine decides what counts as applied: after a restart, it leaves out last
// entries that have no effect.

// LastApplier is a StateMachine that remembers across restarts which entry it applied last.
type LastApplier interface {
	IsLastApplied(data []byte) bool
}

// divergenceGuard compares a leader's appends with this voter's log. Only the transport's
// forwarding goroutine calls it.
type divergenceGuard struct {
	logs *logStore
	sm   StateMachine
	fail *failure
	// compared is set once a leader has repeated an entry of this log, or was asked to.
	compared bool
	// catchUpTerm is the newest term whose leader has sent entries of earlier terms.
	catchUpTerm uint64
}

// check fails the engine if the append shows that the leader has a different history.
func (g *divergenceGuard) check(r *raft.Raft, req *raft.AppendEntriesRequest) error {
	g.noteCatchUp(req)
	index, diverges := g.divergence(req.Entries, r.LastIndex())
	// The term is read last: a deposed leader may lack what its successor has just committed.
	if !diverges || req.Term < r.CurrentTerm() {
		return nil
	}
	err := fmt.Errorf("controller %d leads with other entries than this voter has at Raft index %d: the metadata logs have diverged. "+
		"Some voters were restored from old copies, and this node may hold the last copy of the cluster's metadata; it has deleted nothing. "+
		"Give those voters their current volumes back, or stop them and run klamm metadata recover on this node's directory. "+
		"After a restore of all nodes, see docs/reference/snapshots.md#restore-all-nodes, and to follow the leader anyway, see docs/operate/runbook.md#a-lost-metadata-log", nodeOf(raft.ServerID(req.ID)), index)
	g.fail.set(err)
	return err
}

// noteCatchUp calls for one more comparison with each leader that has earlier entries which this log lacks. A voter
// with the longer history can be elected, although this log has matched that of the previous leader.
func (g *divergenceGuard) noteCatchUp(req *raft.AppendEntriesRequest) {
	if req.Term > g.catchUpTerm && req.Entries[0].Term < req.Term {
		g.catchUpTerm, g.compared = req.Term, false
	}
}

// divergence finds an entry that differs from this log's of the same term, or that would replace
// an applied one. It leaves entries that it cannot read to the library.
func (g *divergenceGuard) divergence(entries []*raft.Log, last uint64) (index uint64, found bool) {
	for _, theirs := range entries {
		var own raft.Log
		switch {
		case theirs.Index > last:
			return 0, false
		case g.logs.read(theirs.Index, &own) != nil:
		case own.Term != theirs.Term:
			return theirs.Index, g.holdsApplied(theirs.Index, last)
		case own.Type != raft.LogCommand && theirs.Type != raft.LogCommand:
			// Each voter writes the first membership itself, with its own addresses.
		case !bytes.Equal(own.Data, theirs.Data):
			return theirs.Index, true
		default:
			g.compared = true
		}
	}
	return 0, false
}

// holdsApplied reports whether the state machine's last entry is among those from first to last.
func (g *divergenceGuard) holdsApplied(first, last uint64) bool {
	sm, ok := g.sm.(LastApplier)
	for index := last; ok && index >= first; index-- {
		var own raft.Log
		if g.logs.read(index, &own) != nil {
			return false
		}
		if own.Type == raft.LogCommand && sm.IsLastApplied(own.Data) {
			return true
		}
	}
	return false
}

// askToRepeat returns a rejection of the first append that continues this log, and otherwise nil.
// The leader then also sends the entry before, which check compares.
func (g *divergenceGuard) askToRepeat(r *raft.Raft, req *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	if g.compared || req.Term < r.CurrentTerm() {
		return nil
	}
	var previous raft.Log
	if g.logs.read(req.PrevLogEntry, &previous) != nil || previous.Term != req.PrevLogTerm {
		return nil
	}
	g.compared = true
	// Without the entry before that one, Raft would reject the repetition and get a snapshot.
	if previous.Type != raft.LogCommand || g.logs.read(req.PrevLogEntry-1, new(raft.Log)) != nil {
		return nil
	}
	return &raft.AppendEntriesResponse{
		RPCHeader:      raft.RPCHeader{ProtocolVersion: req.ProtocolVersion},
		Term:           req.Term,
		LastLog:        req.PrevLogEntry - 1,
		NoRetryBackoff: true,
	}
}
