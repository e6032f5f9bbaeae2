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

	mu    sync.Mutex
	peers map[raft.ServerID]ack
}

// ack is one peer's progress in one term. An acknowledgement from an earlier term says nothing
// about the current leader's log.
type ack struct {
	term     uint64
	index    uint64
	contact  time.Time // time of the last response
	caughtUp time.Time // send time of the last request that brought the peer up to date
	// questions is how many questions had been asked before the newest request that the peer has accepted.
	questions uint64
}

// note records a response. index is the acknowledged index, or 0 for none. last is this node's last
// index when the request was sent.
func (a *acks) note(id raft.ServerID, term, index uint64, sent time.Time, last uint64) {
	a.update(id, term, func(p *ack) {
		p.contact = time.Now()
		p.index = max(p.index, index)
		if index > 0 && p.index >= last {
			p.caughtUp = sent
		}
	})
}

// noteAnswer records that a peer has accepted the term of a request, which was sent after that many questions.
func (a *acks) noteAnswer(id raft.ServerID, term, questions uint64) {
	a.update(id, term, func(p *ack) { p.questions = max(p.questions, questions) })
}

// update changes a peer's progress in a term, unless the peer has responded in a later term.
func (a *acks) update(id raft.ServerID, term uint64, change func(*ack)) {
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
	change(&p)
	a.peers[id] = p
}

func (a *acks) hasAnswered(id raft.ServerID, term, question uint64) bool {
	p := a.in(id, term)
	return p.term == term && p.questions >= question
}

// forget drops what a peer has acknowledged.
func (a *acks) forget(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.peers, id)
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
