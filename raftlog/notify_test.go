package raftlog

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A peer is notified of a commit only after it has acknowledged that entry to the leader of the
// entry's term.
func TestCommitNotifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a acks
		var mu sync.Mutex
		var sent []*raft.AppendEntriesRequest
		h := newCommitNotifier("1", nil, &a)
		h.send = func(peer raft.ServerID, req *raft.AppendEntriesRequest) error {
			mu.Lock()
			defer mu.Unlock()
			if peer != "2" {
				t.Errorf("notified %s", peer)
			}
			sent = append(sent, req)
			return nil
		}
		ended := make(chan struct{})
		var group sync.WaitGroup
		h.start = func(peer raft.ServerID, wake <-chan struct{}) { group.Go(func() { h.run(peer, wake, ended) }) }
		h.follow([]raft.Server{{ID: "1"}, {ID: "2"}, {ID: "3"}})
		ack := func(peer raft.ServerID, term, index uint64) {
			a.note(peer, term, index, time.Now(), index)
			h.acked(peer)
		}
		for _, step := range []struct {
			what     string
			do       func()
			notified uint64 // the notified index, or 0
		}{
			{"committed, not acknowledged", func() { h.committed(5, 3) }, 0},
			{"acknowledged in part", func() { ack("2", 3, 4) }, 0},
			{"acknowledged", func() { ack("2", 3, 5) }, 5},
			{"acknowledged again", func() { ack("2", 3, 5) }, 0},
			{"acknowledged, not committed", func() { ack("2", 3, 9) }, 0},
			{"committed in part", func() { h.committed(7, 3) }, 7},
			{"committed as a follower", func() { h.committed(12, 4) }, 0},
			{"acknowledged before", func() { ack("2", 3, 12) }, 0},
			{"acknowledged in a later term", func() { ack("2", 5, 12) }, 0},
			{"committed in that term", func() { h.committed(13, 5) }, 0},
			{"acknowledged there", func() { ack("2", 5, 13) }, 13},
		} {
			step.do()
			synctest.Wait()
			mu.Lock()
			var notified uint64
			for _, req := range sent {
				notified = req.LeaderCommitIndex
				if req.PrevLogEntry != notified || req.PrevLogTerm != req.Term || len(req.Entries) != 0 {
					t.Errorf("%s: sent %+v", step.what, req)
				}
			}
			if notified != step.notified || len(sent) > 1 {
				t.Errorf("%s: notified %d in %d messages, want %d", step.what, notified, len(sent), step.notified)
			}
			sent = nil
			mu.Unlock()
		}
		close(ended)
		group.Wait()
	})
}
