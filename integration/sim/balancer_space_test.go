package sim

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/protocol"
)

// This file gives the brokers of a balancer's run small disks, and checks invariant 23.

// The free shares of a volume, in thousandths.
const (
	reserveShare = 50
	// nearlyFull is too close to the reserve for the writes at the end of a run.
	nearlyFull = 75
	shortShare = 125
	// needsRelief is short of space, and far enough from the reserve for the writes of a run.
	needsRelief = 120
	// nearlyShort has no room for a replica.
	nearlyShort = 128
	// nearlyRoomy has room for a few, before it has less than a fifth free.
	nearlyRoomy = 205
	roomy       = 600
)

// leave gives the node a volume with a free share.
func (n *node) leave(thousandths int64) { n.fillUpTo(volumeSize * thousandths / 1000) }

// limitDisks makes one broker short of space, and gives each of the others a random share.
func (w *world) limitDisks() {
	for i, at := range w.rng.Perm(len(w.brokers())) {
		n, share := w.brokers()[at], []int64{nearlyShort, nearlyRoomy, roomy, roomy}[w.rng.IntN(4)]
		if i == 0 {
			share = needsRelief
		}
		w.tracef("node %d has %d thousandths of its volume free", n.id, share)
		n.leave(share)
	}
}

// growFullVolumes adds space where a run has written more than its margin. The other brokers may have no room
// either, so only an operator can keep such a broker's replicas from being withdrawn.
func (w *world) growFullVolumes() {
	for _, n := range w.brokers() {
		if total, free, _ := n.fs.Space(root); free < total*nearlyFull/1000 {
			w.tracef("node %d gets more space", n.id)
			n.freeSpace()
		}
	}
}

// startedMove is an automatic move whose target has yet to be checked.
type startedMove struct {
	partitionStep
	isRepair bool
}

// checkRoom is invariant 23. It reads the disks, so only the driver calls it. The planner keeps a fifth
// free, or twice the reserve, and that margin covers what is written between its survey and this check.
// The caller holds mu.
func (c *checks) checkRoom() {
	for _, m := range c.balancing.started {
		n := c.w.node(m.after.AddingReplicas[0])
		total, free, _ := n.fs.Space(root)
		if total <= 0 || time.Since(n.filled) < time.Second { // the survey may be older than the filler
			continue
		}
		for t, p := range c.newest.PartitionsOn(n.id) {
			if tp := (protocol.TopicPartition{Topic: t.Name, Partition: p.ID}); slices.Contains(p.AddingReplicas, n.id) && p.Leader != protocol.NoNode {
				free -= max(0, c.w.node(p.Leader).segmentBytesOf(tp)-n.segmentBytesOf(tp))
			}
		}
		least := total * shortShare / 1000
		if m.isRepair {
			least = total * reserveShare / 1000
		}
		if free < least {
			c.w.failf("invariant 23: a move leaves broker %d only %d of %d bytes: %s", n.id, free, total, m.partitionStep)
		}
		c.addMoves(movesToSmallDisks, 1)
	}
	c.balancing.started = nil
}

// segmentBytesOf returns the size of a replica's segment files.
func (n *node) segmentBytesOf(tp protocol.TopicPartition) (size int64) {
	for _, logDir := range n.logDirs() {
		dir := filepath.Join(logDir, tp.String())
		entries, _ := n.fs.ReadDir(dir) // it may be in the other directory, or in none
		for _, e := range entries {
			if info, err := n.fs.Stat(filepath.Join(dir, e.Name)); err == nil && strings.HasSuffix(e.Name, ".log") {
				size += info.Size
			}
		}
	}
	return size
}

// writeHundredth makes the partition as large as a hundredth of a volume, in batches that fit its small segments.
func (s *balancerScript) writeHundredth() {
	const batches = 20
	for i := range batches {
		s.write(fmt.Sprint(i, strings.Repeat("x", volumeSize/100/batches)))
	}
}

// relieveDisk shows that a replica stays on a disk that fills while each spare broker would be short
// of space with it, and moves once one has room.
func (s *balancerScript) relieveDisk() {
	for _, id := range []protocol.NodeID{5, 6} {
		s.node(id).leave(nearlyShort)
	}
	s.writeHundredth()
	s.drive(time.Second, nil)
	s.node(4).leave(needsRelief)
	s.until("the relief is blocked", func() bool { return len(s.balancerWarnings()) > 0 })
	s.expectReplicas(2, 3, 4)
	s.node(6).freeSpace()
	s.awaitReplicas(2, 3, 6)
}

// repairOntoShortDisk shows that a repair may leave a broker short of space, but does not take its reserve.
func (s *balancerScript) repairOntoShortDisk() {
	s.writeHundredth()
	s.node(5).leave(reserveShare + 5)
	s.node(4).kill(nil)
	s.until("the repair is blocked", func() bool { return len(s.balancerWarnings()) > 0 })
	s.expectReplicas(2, 3, 4)
	s.node(5).freeSpace()
	s.node(5).leave(needsRelief)
	s.awaitReplicas(2, 3, 5)
}
