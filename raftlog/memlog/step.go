package memlog

import (
	"fmt"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Hold makes later proposals wait, appended but not committed, for Commit, Lose, Forget or Depose.
func (l *Log) Hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

// Release commits the pending entry, and undoes Hold.
func (l *Log) Release() {
	l.mu.Lock()
	l.held = false
	l.mu.Unlock()
	l.Commit()
}

// Pending returns the data of the entry that is appended but not committed, or nil. Its proposer
// may have stopped waiting.
func (l *Log) Pending() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight == nil {
		return nil
	}
	return l.inFlight.entry.Data
}

// Commit commits and applies the pending entry, if there is one. After Depose, it simulates a
// commit by the new leader.
func (l *Log) Commit() {
	l.step.Lock()
	defer l.step.Unlock()
	l.commitLocked()
}

// Lose returns ErrUnknownOutcome to the proposer of the pending entry. The entry stays for Commit
// or Forget.
func (l *Log) Lose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.respondUnknownLocked()
}

// Forget drops the pending entry, as if another leader had overwritten it. Its proposer, if still
// waiting, gets ErrUnknownOutcome.
func (l *Log) Forget() {
	l.step.Lock()
	defer l.step.Unlock()
	l.mu.Lock()
	p := l.inFlight
	l.inFlight = nil
	l.mu.Unlock()
	if p == nil {
		return
	}
	l.disk.drop(p.entry.Index)
	l.settle(p, result{offset: raftlog.Skipped, err: raftlog.ErrUnknownOutcome})
}

// Depose starts a new term with another leader, or with an unknown one for NoNode. The proposer of
// a pending entry gets ErrUnknownOutcome.
func (l *Log) Depose(leader protocol.NodeID) {
	l.disk.mu.Lock()
	l.disk.term++
	l.disk.mu.Unlock()
	l.drop(leader)
}

func (l *Log) drop(leader protocol.NodeID) {
	l.disk.mu.Lock()
	term := l.disk.term
	l.disk.mu.Unlock()
	l.publish(raftlog.Leadership{Epoch: protocol.ControllerEpoch(term), Leader: leader, Offset: raftlog.Skipped})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.respondUnknownLocked()
}

// Lead makes this node the leader of a new term. A pending entry is committed first, because it is
// in this node's log.
func (l *Log) Lead() { l.LeadAfter(protocol.NoNode) }

// LeadAfter is like Lead, but reports that the previous leader's process was found to be gone.
func (l *Log) LeadAfter(gone protocol.NodeID) {
	l.step.Lock()
	defer l.step.Unlock()
	l.commitLocked()
	l.disk.mu.Lock()
	l.disk.term++
	l.disk.last++ // Raft's own entry at the start of a term
	epoch := protocol.ControllerEpoch(l.disk.term)
	l.disk.mu.Unlock()
	l.publish(raftlog.Leadership{Epoch: epoch, Leader: protocol.NoNode, Offset: raftlog.Skipped})
	l.disk.append(l.cfg.FirstEntry(epoch))
	offset, ok := l.commitLocked()
	if !ok {
		return
	}
	if offset == raftlog.Skipped {
		l.fail(fmt.Errorf("the state machine skipped the first entry of epoch %d", epoch))
		return
	}
	l.publish(raftlog.Leadership{Leading: true, Epoch: epoch, Leader: l.cfg.NodeID, Offset: offset, Gone: gone})
}

// Append simulates a commit by another leader. A pending entry that has not been forgotten is
// committed first.
func (l *Log) Append(data []byte) {
	l.step.Lock()
	defer l.step.Unlock()
	l.disk.append(data)
	l.commitLocked()
}
