package raftlog

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/base/wait"
)

// The library notices a silent leader after one to three heartbeat timeouts, and its leader resigns
// after one. No single timeout both replaces a frozen leader quickly and survives a short pause. So
// the library gets a long timeout, and followers that have heard nothing for Config.SilenceTimeout
// poll the other voters. If a majority agrees, one starts an election.
//
// A poll is a pre-vote request of term 0, which older releases refuse. Silence is counted in ticks,
// so a follower that is paused, starved or blocked in a write does not blame the leader.
const (
	// silenceTicks is the number of ticks in a SilenceTimeout.
	silenceTicks = 15
	// rankTicks separates the polls of two voters, and allows for their different counts.
	rankTicks = 3
	// pollTicks separates two polls of one voter, and precedes the first after the start.
	pollTicks = 10
)

// silence is the state of the polls of one session.
type silence struct {
	*session
	ticks atomic.Int32 // since the last contact with a leader or a candidate
	calls *sync.WaitGroup
}

// newSilence adds the goroutines of its polls to calls, because they end only with the transport.
func newSilence(s *session, calls *sync.WaitGroup) *silence {
	w := &silence{session: s, calls: calls}
	w.ticks.Store(silenceTicks - pollTicks)
	return w
}

func (w *silence) run(ctx context.Context) {
	ticker := time.NewTicker(w.e.cfg.SilenceTimeout / silenceTicks)
	defer ticker.Stop()
	var contact time.Time
	for {
		w.skipTicksWhileLeading(ctx, ticker.C)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		now := w.view()
		if !now.contact.Equal(contact) || w.raft.State() == raft.Leader || w.trans.blocked.Load() {
			w.ticks.Store(-1)
		}
		contact = now.contact
		late := int(w.ticks.Add(1)) - silenceTicks - rankTicks*rank(w.e.voters.list(), w.e.cfg.NodeID, now.leader)
		if late < 0 || late%pollTicks != 0 || w.raft.State() != raft.Follower || !w.poll(ctx) {
			continue
		}
		w.ticks.Store(0) // granting a poll during this node's own election would split the vote
		if again := w.view(); again.term == now.term && again.contact.Equal(now.contact) && w.elect(ctx) {
			w.e.log.Info().Int32("leader", int32(now.leader)).Int32("epoch", int32(now.term)).
				Msg("a majority of the voters hears from no active controller; starting an election")
		}
	}
}

// skipTicksWhileLeading returns when this node does not lead, or when ctx ends. A leader has no silence to
// count, and a ticker that nobody waits for does not wake the process.
func (w *silence) skipTicksWhileLeading(ctx context.Context, ticks <-chan time.Time) {
	for w.raft.State() == raft.Leader && ctx.Err() == nil {
		w.ticks.Store(0)
		wait.Receive(ctx, w.observed)
		select {
		case <-ticks: // it was due while this node led
		default:
		}
	}
}

// poll reports whether a majority would vote for this node.
func (w *silence) poll(ctx context.Context) bool {
	if _, votes := w.membership(w.own); !votes {
		return false
	}
	req := &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(w.own),
		Addr:            []byte(w.own),
	}}
	req.LastLogIndex, req.LastLogTerm = lastEntry(w.raft)
	servers, others := w.servers(), 0
	grants := make(chan bool, len(servers)) // a late response never blocks
	for _, peer := range servers {
		if peer.ID != w.own && peer.Suffrage == raft.Voter {
			others++
			w.calls.Go(func() {
				var resp raft.RequestPreVoteResponse
				grants <- w.trans.RequestPreVote(peer.ID, peer.Address, req, &resp) == nil && resp.Granted
			})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, w.e.cfg.SilenceTimeout/3)
	defer cancel()
	missing := (others + 1) / 2
	for ; missing > 0 && others >= missing; others-- {
		select {
		case granted := <-grants:
			if granted {
				missing--
			}
		case <-ctx.Done():
			return false
		}
	}
	return missing == 0
}

// grant reports whether this node agrees to another voter's poll.
func (w *silence) grant(req *raft.RequestPreVoteRequest) bool {
	hasHeardLeader := w.ticks.Load() < silenceTicks-rankTicks ||
		time.Since(w.raft.LastContact()) < w.e.cfg.SilenceTimeout/2
	if hasHeardLeader || w.raft.State() == raft.Leader {
		return false
	}
	if compareLogs(w.raft, req.LastLogIndex, req.LastLogTerm) > 0 {
		return false
	}
	w.ticks.Store(silenceTicks - rankTicks) // a poll by this node would split the vote
	return true
}

// compareLogs is positive if this node's log is ahead of a log with the given last entry, and negative if it is behind.
func compareLogs(r *raft.Raft, otherIndex, otherTerm uint64) int {
	index, term := lastEntry(r)
	return cmp.Or(cmp.Compare(term, otherTerm), cmp.Compare(index, otherIndex))
}

// lastEntry returns the end of the log or of the snapshot, which the library exposes only as text.
func lastEntry(r *raft.Raft) (index, term uint64) {
	stats := r.Stats()
	for _, of := range []string{"last_log", "last_snapshot"} {
		if i, _ := strconv.ParseUint(stats[of+"_index"], 10, 64); i > index {
			index = i
			term, _ = strconv.ParseUint(stats[of+"_term"], 10, 64)
		}
	}
	return index, term
}
