package raftlog_test

import (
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
