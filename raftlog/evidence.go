package raftlog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/probe"
)

// Fast failure detection replaces a crashed leader without waiting for a timeout. The evidence of a
// crash is that the leader's connections close and its port refuses two connections. This node then
// sends itself a TimeoutNow, as a resigning leader would, which makes the other voters vote
// although they still know a leader.
//
// An election is always safe, but repeated elections cost availability. So evidence counts once per
// term, only against the current term's leader, only if its listener was reachable before, and only
// if the leader stays silent meanwhile.
const (
	// refusalPause is the time between the two refused connections.
	refusalPause = 50 * time.Millisecond
	// rankPause is how long a voter waits for each voter ranked before it: enough for an election
	// with its fsyncs.
	rankPause = 150 * time.Millisecond
	// At a distance it waits longer, by requestTrips round trips: the other voter must probe the leader,
	// connect, and log in before its request arrives. Its election then takes electionTrips.
	requestTrips, electionTrips = 8, 3
	// maxRoundTrip is the longest round trip that those waits allow for.
	maxRoundTrip = 250 * time.Millisecond
	// reachAttempts bounds the dials to a new leader, which may be elected before it listens.
	reachAttempts = 8
)

// leaderView is Raft's current view of the leader.
type leaderView struct {
	leader  protocol.NodeID // NoNode if there is none
	term    uint64
	contact time.Time // time of the last contact with the leader
}

// suspicion records that the leader of a term may have crashed.
type suspicion struct {
	leader protocol.NodeID
	term   uint64
	since  time.Time
}

// holds reports whether the suspected leader has stayed silent and has not been replaced.
func (s suspicion) holds(now leaderView) bool {
	switch now.leader {
	case protocol.NoNode:
		return true // an election is in progress; if it fails, this node starts the next
	case s.leader:
		return now.term == s.term && !now.contact.After(s.since)
	}
	return false
}

// rank returns the number of voters that may start an election before this one when a leader has
// crashed.
func rank(voters []Voter, own, dead protocol.NodeID) int { return len(rankedBefore(voters, own, dead)) }

func rankedBefore(voters []Voter, own, dead protocol.NodeID) []Voter {
	return slices.DeleteFunc(slices.Clone(voters), func(v Voter) bool { return v.ID >= own || v.ID == dead })
}

// detector checks evidence of a leader's crash, on the goroutine that calls run.
type detector struct {
	own       protocol.NodeID
	voters    *voters
	rankPause time.Duration // the delay per rank
	view      func() leaderView
	dial      probe.Dial
	elect     func()
	log       zerolog.Logger

	mu        sync.Mutex
	pending   suspicion // the newest suspicion; its term is zero if there is none
	newLeader protocol.NodeID
	reached   []protocol.NodeID
	acted     suspicion     // the last suspicion that led to an election
	wake      chan struct{} // size 1: pending or newLeader has changed
}

func newDetector(cfg *Config, voters *voters, log zerolog.Logger) *detector {
	return &detector{
		own: cfg.NodeID, voters: voters, rankPause: cfg.rankPause, log: log, newLeader: protocol.NoNode, wake: make(chan struct{}, 1),
		dial: func(ctx context.Context, addr string) error {
			if cfg.Probe != nil {
				return cfg.Probe(ctx, addr)
			}
			conn, err := cfg.Dial(ctx, addr)
			if err != nil {
				return err
			}
			_ = conn.Close()
			return nil
		},
	}
}

// lost reports that an inbound connection from node has closed. It does not block.
func (d *detector) lost(node protocol.NodeID) {
	now := d.view()
	if now.leader != node {
		return
	}
	d.mu.Lock()
	d.pending = suspicion{leader: node, term: now.term, since: time.Now()}
	d.mu.Unlock()
	wait.Signal(d.wake)
}

// follow reports a new leader, whose listener the detector must reach while that leader is alive.
func (d *detector) follow(leader protocol.NodeID) {
	d.mu.Lock()
	d.newLeader = leader
	d.mu.Unlock()
	wait.Signal(d.wake)
}

func (d *detector) run(ctx context.Context) {
	for {
		select {
		case <-d.wake:
		case <-ctx.Done():
			return
		}
		d.mu.Lock()
		newLeader, s := d.newLeader, d.pending
		d.newLeader, d.pending = protocol.NoNode, suspicion{}
		d.mu.Unlock()
		if newLeader != protocol.NoNode && newLeader != d.own {
			d.reach(ctx, newLeader)
		}
		if s.term != 0 {
			d.investigate(ctx, s)
		}
	}
}

func (d *detector) hasReached(node protocol.NodeID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.reached, node)
}

func (d *detector) endpoint(node protocol.NodeID) string {
	addr, _ := d.voters.endpoint(peerID{Node: node})
	return addr
}

// reach dials a leader until it succeeds, at most reachAttempts times.
func (d *detector) reach(ctx context.Context, node protocol.NodeID) {
	addr := d.endpoint(node)
	if addr == "" || d.hasReached(node) {
		return
	}
	backoff := wait.NewBackoff(refusalPause, refusalPause<<reachAttempts)
	for range reachAttempts {
		if probe.Reached(ctx, d.dial, addr) {
			d.mu.Lock()
			d.reached = append(d.reached, node)
			d.mu.Unlock()
			return
		}
		if d.view().leader != node || !backoff.Sleep(ctx) {
			return
		}
	}
	d.log.Warn().Int32("leader", int32(node)).Str("endpoint", addr).
		Msg("cannot reach the active controller's listener; a crash will be detected only by timeout")
}

// investigate starts an election if the suspected leader's process is gone.
func (d *detector) investigate(ctx context.Context, s suspicion) {
	d.mu.Lock()
	acted := d.acted.term
	d.mu.Unlock()
	if s.term <= acted || !d.hasReached(s.leader) {
		return
	}
	gone := probe.Gone(ctx, d.dial, d.endpoint(s.leader), refusalPause)
	holds := s.holds(d.view())
	d.log.Debug().Int32("leader", int32(s.leader)).Int32("epoch", int32(s.term)).Bool("gone", gone).Bool("unheard", holds).
		Msg("probed the active controller's listener")
	if !gone || !holds || !d.awaitTurn(ctx, s) {
		return
	}
	d.mu.Lock()
	d.acted = s
	d.mu.Unlock()
	d.log.Info().Int32("leader", int32(s.leader)).Int32("epoch", int32(s.term)).Dur("after", time.Since(s.since)).
		Msg("the controller's process is gone: electing another at once")
	d.elect()
}

// awaitTurn gives the voters of lower rank time for their elections, and reports whether one is still needed.
func (d *detector) awaitTurn(ctx context.Context, s suspicion) bool {
	earlier := rankedBefore(d.voters.list(), d.own, s.leader)
	if len(earlier) == 0 {
		return true
	}
	began := time.Now()
	roundTrip := d.longestRoundTrip(ctx, append(earlier, Voter{ID: s.leader}))
	delay := time.Duration(len(earlier)) * (d.rankPause + requestTrips*roundTrip)
	if !wait.Sleep(ctx, delay-time.Since(began)) || !s.holds(d.view()) {
		return false
	}
	if d.view().term == s.term {
		return true
	}
	// A voter of lower rank has started an election, and may be slow. A second one would split the vote.
	return wait.Sleep(ctx, d.rankPause+electionTrips*roundTrip) && s.holds(d.view())
}

// longestRoundTrip measures how long the voters take to accept or refuse a connection, up to maxRoundTrip.
// A host that does not respond in time counts as down.
func (d *detector) longestRoundTrip(ctx context.Context, voters []Voter) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, maxRoundTrip)
	defer cancel()
	began, took := time.Now(), make([]time.Duration, len(voters))
	var probes sync.WaitGroup
	for i, v := range voters {
		probes.Go(func() {
			if err := d.dial(ctx, d.endpoint(v.ID)); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				took[i] = time.Since(began)
			}
		})
	}
	probes.Wait()
	return slices.Max(took)
}

// replaced returns the crashed leader that this node replaced in term, or NoNode.
func (d *detector) replaced(term uint64) protocol.NodeID {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.acted.term == 0 || d.acted.term+1 != term {
		return protocol.NoNode
	}
	return d.acted.leader
}
