package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
	"github.com/klamm/klamm/internal/base/wait"
)

// commitNotifier notifies the followers of a commit at once. The library would wait for its next
// entry or for a message every 50 to 100 ms, which would delay the images on other nodes and every
// request that waits for them. Followers are notified before this node applies the entry, because
// applying it can be slow.
//
// The notification is an AppendEntries request that the library could have sent itself: it has no
// entries, follows the last committed entry, and has the term in which this leader appended that
// entry. It is sent only to a peer that has acknowledged the entry.
type commitNotifier struct {
	own   raft.ServerID
	acks  *acks
	send  func(peer raft.ServerID, req *raft.AppendEntriesRequest) error
	start func(peer raft.ServerID, wake <-chan struct{}) // starts run in a goroutine

	mu          sync.Mutex
	wake        map[raft.ServerID]chan struct{} // size 1: there may be a commit to send
	index, term uint64                          // of the last committed entry
}

func newCommitNotifier(own raft.ServerID, trans *transport, acks *acks) *commitNotifier {
	send := func(peer raft.ServerID, req *raft.AppendEntriesRequest) error {
		return trans.NetworkTransport.AppendEntries(peer, raft.ServerAddress(peer), req, new(raft.AppendEntriesResponse))
	}
	return &commitNotifier{own: own, acks: acks, send: send, wake: make(map[raft.ServerID]chan struct{})}
}

// follow starts a goroutine for each new peer. The goroutine of a removed peer stays, but sends
// nothing while the peer acknowledges nothing.
func (h *commitNotifier) follow(servers []raft.Server) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range servers {
		if _, ok := h.wake[s.ID]; ok || s.ID == h.own {
			continue
		}
		wake := make(chan struct{}, 1)
		h.wake[s.ID] = wake
		h.start(s.ID, wake)
	}
}

// committed records a committed entry. If this node did not append it as the leader, no peer has
// acknowledged it in its term, and nothing is sent.
func (h *commitNotifier) committed(index, term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if index > h.index {
		h.index, h.term = index, term
	}
	for _, wake := range h.wake {
		wait.Signal(wake)
	}
}

// acked signals that a peer may have acknowledged more entries.
func (h *commitNotifier) acked(id raft.ServerID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wait.Signal(h.wake[id]) // nil for an unknown peer
}

// run notifies one peer until ended is closed.
func (h *commitNotifier) run(id raft.ServerID, wake, ended <-chan struct{}) {
	var notified uint64
	for {
		select {
		case <-wake:
		case <-ended:
			return
		}
		h.mu.Lock()
		index, term := h.index, h.term
		h.mu.Unlock()
		if index <= notified || h.acks.in(id, term).index < index {
			continue
		}
		req := &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(h.own), Addr: []byte(h.own)},
			Term:      term, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
		}
		// If this request is lost, the library's next one carries the commit index.
		if err := h.send(id, req); err == nil {
			notified = index
		}
	}
}
