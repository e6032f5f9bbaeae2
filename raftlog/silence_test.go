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

// tickCounts counts the ticks of each voter, each of which reads the voters once.
type tickCounts [3]atomic.Int32

func startCountingTicks(t *testing.T) (*cluster, *tickCounts) {
	counts := new(tickCounts)
	c := newCluster(t, func(cfg *raftlog.Config) {
		cfg.FetchTimeout, cfg.SilenceTimeout = time.Minute, 600*time.Millisecond
		count := &counts[cfg.NodeID-1]
		cfg.LogVoters = func() []raftlog.Voter { count.Add(1); return nil }
	})
	for i := range 3 {
		c.start(i)
	}
	return c, counts
}

// ofLeaderDuring waits for some ticks of a follower, and returns the leader's ticks in that time.
func (counts *tickCounts) ofLeaderDuring(t *testing.T, leader int, ticks int32) int32 {
	t.Helper()
	follower := (leader + 1) % 3
	counts[leader].Store(0)
	counts[follower].Store(0)
	for deadline := time.Now().Add(30 * time.Second); counts[follower].Load() < ticks; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the follower does not count the leader's silence")
		}
	}
	return counts[leader].Load()
}

func TestFormerLeaderCountsSilenceAgain(t *testing.T) {
	c, counts := startCountingTicks(t)
	old := c.propose("a", 0, 1, 2)
	c.agree(old, 0, 1, 2)
	for deadline := time.Now().Add(30 * time.Second); counts.ofLeaderDuring(t, old, 3) > 0; {
		if time.Now().After(deadline) {
			t.Fatal("the leader does not stop counting silence")
		}
	}
	c.nodes[old].engine.Load().Resign()
	next := c.propose("b", (old+1)%3, (old+2)%3)
	c.agree(next, 0, 1, 2)
	c.crash(next)
	c.propose("c", (next+1)%3, (next+2)%3)
}

func TestLeaderDoesNotWakeUpToCountSilence(t *testing.T) {
	c, counts := startCountingTicks(t)
	leader := c.propose("a", 0, 1, 2)
	c.agree(leader, 0, 1, 2)
	const ticks = 20
	if got := counts.ofLeaderDuring(t, leader, ticks); got > ticks/2 {
		t.Errorf("the leader has read the voters %d times during %d ticks of a follower", got, ticks)
	}
}
