package raftlog

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// acks records what the peers have acknowledged to this leader.
type acks struct {
	// questions counts the calls of ConfirmLeadership.
	questions atomic.Uint64

	mu      sync.Mutex
	peers   map[raft.ServerID]ack
	answers map[raft.ServerID]answer
}

// answer says that a peer was in a term after this many questions had been asked.
type answer struct{ term, questions uint64 }

// ack is one peer's progress in one term. An acknowledgement from an earlier term says nothing
// about the current leader's log.
type ack struct {
	term     uint64
	index    uint64
	contact  time.Time // time of the last response
	caughtUp time.Time // send time of the last request that brought the peer up to date
}

// note records a response. index is the acknowledged index, or 0 for none. last is this node's last
// index when the request was sent.
func (a *acks) note(id raft.ServerID, term, index uint64, sent time.Time, last uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.peers == nil {
		a.peers = make(map[raft.ServerID]ack)
	}
	p := a.peers[id]
	switch {
	case term < p.term:
		return
	case term > p.term:
		p = ack{term: term, contact: p.contact, caughtUp: p.caughtUp}
	}
	p.contact = time.Now()
	p.index = max(p.index, index)
	if index > 0 && p.index >= last {
		p.caughtUp = sent
	}
	a.peers[id] = p
}

// noteAnswer records that a peer has accepted the term of a request, which was sent after that many questions.
func (a *acks) noteAnswer(id raft.ServerID, term, questions uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.answers == nil {
		a.answers = make(map[raft.ServerID]answer)
	}
	if last := a.answers[id]; term >= last.term && questions >= last.questions {
		a.answers[id] = answer{term, questions}
	}
}

func (a *acks) hasAnswered(id raft.ServerID, term, question uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.answers[id].term == term && a.answers[id].questions >= question
}

// forget drops what a peer has acknowledged.
func (a *acks) forget(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.peers, id)
	delete(a.answers, id)
}

// in returns a peer's progress in a term.
func (a *acks) in(id raft.ServerID, term uint64) ack {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.peers[id]
	if p.term != term {
		p.index = 0
	}
	return p
}
