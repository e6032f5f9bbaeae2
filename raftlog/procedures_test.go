package raftlog_test

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/klamm/klamm/protocol"
)

// procedure is a change of the voters. Nodes are positions in ids, and node 0 leads at the start.
type procedure struct {
	name    string
	ids     []protocol.NodeID
	voters  int   // the first nodes are the initial voters
	down    []int // are stopped for ever before the change
	removed []int
	added   []int
}

var procedures = []procedure{
	{name: "add a second voter", ids: []protocol.NodeID{1, 2}, voters: 1, added: []int{1}},
	{name: "add a third voter", ids: []protocol.NodeID{1, 2, 3}, voters: 2, added: []int{2}},
	{name: "add a fourth voter", ids: []protocol.NodeID{1, 2, 3, 4}, voters: 3, added: []int{3}},
	{name: "remove the leader of two", ids: []protocol.NodeID{1, 2}, voters: 2, removed: []int{0}},
	{name: "remove the follower of two", ids: []protocol.NodeID{1, 2}, voters: 2, removed: []int{1}},
	{name: "remove the leader of three", ids: []protocol.NodeID{1, 2, 3}, voters: 3, removed: []int{0}},
	{name: "remove a follower of four", ids: []protocol.NodeID{1, 2, 3, 4}, voters: 4, removed: []int{1}},
	{name: "remove the leader of four with one down", ids: []protocol.NodeID{1, 2, 3, 4}, voters: 4, down: []int{3}, removed: []int{0}},
	{name: "remove a follower of four with one down", ids: []protocol.NodeID{1, 2, 3, 4}, voters: 4, down: []int{3}, removed: []int{1}},
	{name: "replace a disk", ids: []protocol.NodeID{1, 2, 3, 3}, voters: 3, down: []int{2}, removed: []int{2}, added: []int{3}},
}

// entries is the number of Raft entries that the procedure takes. A removal has a Voters record and
// a membership, and an addition has another membership before those.
func (p procedure) entries() int { return 2*len(p.removed) + 3*len(p.added) }

// step is the moment at which a node stops: when the given number of nodes has stored the given
// entry of the procedure. Both count from 1. The zero step is just after the success.
type step struct{ entry, copies int }

func (s step) String() string {
	if s.entry == 0 {
		return "after the success"
	}
	return fmt.Sprintf("at copy %d of entry %d", s.copies, s.entry)
}

// Each node stops at each step of each procedure. It stays away if the voters before and after the
// change both keep a majority without it; after the success, only the new voters count. Without
// KLAMM_SOAK, the test runs a sample of the steps before the success.
func TestEveryStepOfAVoterChange(t *testing.T) {
	const concurrent, sample = 6, 7
	slots := make(chan struct{}, concurrent) // the cases mostly wait for elections
	var cases sync.WaitGroup
	defer cases.Wait()
	count := 0
	for _, p := range procedures {
		steps := []step{{}}
		for entry := 1; entry <= p.entries(); entry++ {
			steps = append(steps, step{entry, 1}, step{entry, 2})
		}
		for _, at := range steps {
			for victim := range p.ids {
				count++
				if slices.Contains(p.down, victim) || at.entry > 0 && count%sample != 0 && os.Getenv("KLAMM_SOAK") == "" {
					continue
				}
				slots <- struct{}{}
				cases.Go(func() {
					defer func() { <-slots }()
					t.Run(fmt.Sprintf("%s/node %d stops %v", p.name, victim, at), func(t *testing.T) { p.run(t, victim, at) })
				})
			}
		}
	}
}

func (p procedure) run(t *testing.T, victimAt int, at step) {
	c := newControllers(t, p.voters, p.ids...)
	victim, before := c.nodes[victimAt], c.nodes[:p.voters]
	c.write("before")
	c.mustAgree(before, 1)
	c.elect(c.nodes[0])
	for _, i := range p.down {
		c.nodes[i].kill()
	}
	between := slices.Clone(before)
	for _, i := range p.removed {
		between = slices.Delete(between, i, i+1)
	}
	after := slices.Clone(between)
	for _, i := range p.added {
		after = append(after, c.nodes[i])
	}
	needed := victim.isNeededBy(after) || at.entry > 0 && (victim.isNeededBy(before) || victim.isNeededBy(between))

	stop := c.stopAt(victim, at, needed)
	for _, i := range p.removed {
		c.remove(c.nodes[i])
	}
	for _, i := range p.added {
		c.add(c.nodes[i])
	}
	stop()
	if slices.Contains(p.added, victimAt) {
		if needed {
			c.add(victim)
		} else {
			c.remove(victim) // the operator gives up on it
			after = between
		}
	}
	c.write("after")
	c.mustAgree(after, 2)
}

// isNeededBy reports whether the running voters are no majority without this node.
func (n *controllerNode) isNeededBy(voters []*controllerNode) bool {
	others := 0
	for _, v := range voters {
		if v != n && v.process.Load() != nil {
			others++
		}
	}
	return others <= len(voters)/2
}

// stopAt kills the victim at a step, and then restarts it if asked to. The returned function does
// so if the step has not come, and waits until it is done.
func (c *controllers) stopAt(victim *controllerNode, at step, restart bool) (finish func()) {
	var (
		mu      sync.Mutex
		indexes []uint64 // of the procedure's entries so far
		copies  int
		once    sync.Once
	)
	p, done := victim.process.Load(), make(chan struct{})
	stop := func() {
		c.stored.Store(nil)
		p.engine.Abort(errKilled)
		go func() {
			defer close(done)
			<-p.ended
			if restart {
				c.start(victim)
			}
		}()
	}
	first := c.nodes[0].process.Load().engine.Status().LastIndex + 1
	c.stored.Store(new(func(n *controllerNode, index uint64) error {
		mu.Lock()
		if index >= first && !slices.Contains(indexes, index) {
			indexes = append(indexes, index)
		}
		matches := at.entry > 0 && slices.Index(indexes, index) == at.entry-1
		if matches {
			copies++
		}
		reached := matches && copies == at.copies
		mu.Unlock()
		if !reached {
			return nil
		}
		once.Do(stop)
		if n == victim {
			return errKilled // it must not act on the entry
		}
		<-p.ended
		return nil
	}))
	return func() {
		once.Do(stop)
		<-done
	}
}
