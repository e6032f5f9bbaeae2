package raftlog

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// Role is a node's state in the quorum, with Kafka's name.
type Role string

// The roles. A node is Unattached while Raft is not running, or while it is a follower
// that knows no leader.
const (
	Leader     Role = "leader"
	Follower   Role = "follower"
	Candidate  Role = "candidate"
	Unattached Role = "unattached"
	Observer   Role = "observer"
)

// Stats describes the engine for metrics. The counters start at Open.
type Stats struct {
	Role Role
	// Vote is the node that this one voted for in the current epoch, or NoNode.
	Vote protocol.NodeID
	// Requests counts the Raft RPCs that this node attempted, and Responses those that succeeded.
	Requests, Responses int64
	// BytesIn and BytesOut count the traffic of all Raft connections.
	BytesIn, BytesOut int64
	// Commits counts successful proposals, and CommitTime is the time that they took.
	Commits    int64
	CommitTime time.Duration
}

type counts struct {
	requests, responses, bytesIn, bytesOut, commits, commitNanos atomic.Int64
}

// Stats returns the current state and counters.
func (e *Engine) Stats() Stats {
	c := &e.counts
	s := Stats{
		Role: e.role(), Vote: protocol.NoNode,
		Requests: c.requests.Load(), Responses: c.responses.Load(), BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(),
		Commits: c.commits.Load(), CommitTime: time.Duration(c.commitNanos.Load()),
	}
	if _, candidate := e.stable.current(); candidate != "" {
		s.Vote = peerOf(raft.ServerID(candidate)).Node
	}
	return s
}

func (e *Engine) role() Role {
	s := e.session.Load()
	if s == nil {
		return Unattached
	}
	member, _ := e.IsMember()
	switch state := s.raft.State(); {
	case state == raft.Leader:
		return Leader
	case !member:
		return Observer
	case state == raft.Candidate:
		return Candidate
	case e.HasLeader():
		return Follower
	}
	return Unattached
}

// counted counts an RPC that ended with err, and returns err.
func (t *transport) counted(err error) error {
	t.streams.counts.requests.Add(1)
	if err == nil {
		t.streams.counts.responses.Add(1)
	}
	return err
}

func (c *stream) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.owner.counts.bytesIn.Add(int64(n))
	return n, err
}

func (c *stream) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.owner.counts.bytesOut.Add(int64(n))
	return n, err
}
