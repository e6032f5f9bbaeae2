package raftlog

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// acks records what the peers have acknowledged to this leader.
type acks struct {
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
