package memlog

import (
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Leads reports whether this member was elected in its current term, even if its first entry is not
// yet committed.
func (m *Member) Leads() bool { return m.leads }

// Term returns this member's current term.
func (m *Member) Term() uint64 {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	return m.disk.term
}

// Elect starts an election in a new term, and reports whether this member won. Each reached voter
// votes once per term, and only for a candidate whose log is at least as up to date as its own.
// A member that does not run starts no election.
func (m *Member) Elect(reached ...*Member) bool {
	m.mu.Lock()
	isRunning := m.running
	m.mu.Unlock()
	if !isRunning {
		return false
	}
	m.disk.mu.Lock()
	m.disk.term++
	term := m.disk.term
	m.disk.mu.Unlock()
	m.follow(protocol.NoNode)
	index, last := m.disk.end()
	votes := 1
	for _, v := range reached {
		if !v.observe(term) {
			continue // it has voted in this term, or in a later one
		}
		if i, t := v.disk.end(); last > t || (last == t && index >= i) {
			votes++
		}
	}
	if 2*votes <= m.voters {
		return false
	}
	m.leads, m.match = true, make(map[protocol.NodeID]uint64)
	epoch := protocol.ControllerEpoch(term)
	m.first = m.disk.append(m.cfg.FirstEntry(epoch)).Index
	m.advanceCommit()
	return true
}

// observe records another member's term, and reports whether it is newer than this member's.
func (m *Member) observe(term uint64) bool {
	m.disk.mu.Lock()
	newer := term > m.disk.term
	m.disk.term = max(m.disk.term, term)
	m.disk.mu.Unlock()
	if newer {
		m.follow(protocol.NoNode)
	}
	return newer
}

// follow ends this member's leadership, if any, and publishes the new leader. The outcome of a
// proposal in flight is unknown.
func (m *Member) follow(leader protocol.NodeID) {
	m.leads = false
	term := m.Term()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.publishLocked(raftlog.Leadership{Epoch: protocol.ControllerEpoch(term), Leader: leader, Offset: raftlog.Skipped})
	m.settleLocked(&m.inFlight, result{offset: raftlog.Skipped, err: raftlog.ErrUnknownOutcome})
}

// StepDown simulates lost contact: a leader steps down, and a follower forgets its leader.
func (m *Member) StepDown() { m.follow(protocol.NoNode) }
