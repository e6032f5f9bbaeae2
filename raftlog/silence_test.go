package raftlog_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/raftlog"
)

// startPolling starts voters whose library would wait longer than the test does.
func startPolling(t *testing.T) *cluster {
	c := newCluster(t, func(cfg *raftlog.Config) { cfg.FetchTimeout, cfg.SilenceTimeout = time.Minute, 600*time.Millisecond })
	for i := range 3 {
		c.start(i)
	}
	return c
}

func TestSilentLeaderIsReplacedByAPoll(t *testing.T) {
	c := startPolling(t)
	old := c.propose("a", 0, 1, 2)
	c.crash(old) // its port still accepts
	rest := []int{(old + 1) % 3, (old + 2) % 3}
	c.agree(append([]int{c.propose("b", rest...)}, rest...)...)
}

func TestVoterWithoutAMajorityStartsNoElection(t *testing.T) {
	c := startPolling(t)
	old := c.propose("a", 0, 1, 2)
	c.agree(old, 0, 1, 2)
	c.crash((old + 1) % 3)
	c.crash(old)
	last := c.nodes[(old+2)%3].engine.Load()
	before, changed := last.Leadership()
	select {
	case <-changed:
		after, _ := last.Leadership()
		t.Errorf("the leadership changed from %+v to %+v", before, after)
	case <-time.After(1500 * time.Millisecond):
	}
}

func TestResignTransfersLeadership(t *testing.T) {
	c := startPolling(t)
	old := c.propose("a", 0, 1, 2)
	c.agree(old, 0, 1, 2)
	c.nodes[old].engine.Load().Resign()
	c.propose("b", (old+1)%3, (old+2)%3)
}

func TestFormerLeaderCountsSilenceAgain(t *testing.T) {
	c := startPolling(t)
	old := c.propose("a", 0, 1, 2)
	c.agree(old, 0, 1, 2)
	time.Sleep(100 * time.Millisecond) // the leader stops counting at its next tick
	c.nodes[old].engine.Load().Resign()
	next := c.propose("b", (old+1)%3, (old+2)%3)
	c.agree(next, 0, 1, 2)
	c.crash(next)
	c.propose("c", (next+1)%3, (next+2)%3)
}

func TestLeaderDoesNotWakeUpToCountSilence(t *testing.T) {
	var lookups [3]atomic.Int32 // of the voters, which each tick reads once
	c := newCluster(t, func(cfg *raftlog.Config) {
		cfg.FetchTimeout, cfg.SilenceTimeout = time.Minute, 600*time.Millisecond
		count := &lookups[cfg.NodeID-1]
		cfg.LogVoters = func() []raftlog.Voter { count.Add(1); return nil }
	})
	for i := range 3 {
		c.start(i)
	}
	leader := c.propose("a", 0, 1, 2)
	c.agree(leader, 0, 1, 2)
	follower := (leader + 1) % 3
	lookups[leader].Store(0)
	lookups[follower].Store(0)
	const ticks = 20
	for lookups[follower].Load() < ticks {
		time.Sleep(10 * time.Millisecond)
	}
	if got := lookups[leader].Load(); got > ticks/2 {
		t.Errorf("the leader has read the voters %d times during %d ticks of a follower", got, ticks)
	}
}
