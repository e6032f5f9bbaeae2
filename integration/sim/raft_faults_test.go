package sim

import (
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/klamm/klamm/storage/vfs"
)

type raftFault struct {
	name   string
	strike func(*raftCluster, *raftNode)
}

// raftFaults are what may happen to a raftCluster. Each strikes the leader or another running node.
var raftFaults = []raftFault{
	{"kill", func(_ *raftCluster, n *raftNode) { n.kill() }},
	{"power cut", func(c *raftCluster, n *raftNode) { n.cutPower(c.rng) }},
	{"power cut at a sync", (*raftCluster).cutPowerAtSync},
	{"blackout", (*raftCluster).blackout},
	{"stop", func(_ *raftCluster, n *raftNode) { n.life.stop() }},
	{"resignation", (*raftCluster).resign},
	{"one-way cut", (*raftCluster).cutOneLink},
	{"isolation", (*raftCluster).isolate},
	{"partition", (*raftCluster).partition},
	{"resets", (*raftCluster).resetConnections},
	{"hanging disk", (*raftCluster).hangDisk},
	{"failed write", (*raftCluster).failWrite},
	{"corrupt entries", (*raftCluster).corruptEntries},
}

func (c *raftCluster) strikeAndGoOn() {
	if c.isHealed {
		return
	}
	name := pick(c.rng, c.mix.faults)
	c.inject(name, func() {
		running := slices.DeleteFunc(c.inService(), func(n *raftNode) bool { return n.life == nil })
		if len(running) == 0 {
			return
		}
		victim := oneOf(c.rng, running...)
		if leader := c.leader(); c.rng.IntN(2) == 0 && leader != nil {
			victim = leader
		}
		for _, fault := range raftFaults {
			if fault.name == name && victim.life != nil {
				fault.strike(c, victim)
			}
		}
	})
	c.after(c.between(0, 2*c.mix.gap), "", c.strikeAndGoOn)
}

// repairAfter ends a fault after a time, or when all faults end.
func (c *raftCluster) repairAfter(d time.Duration, repair func()) {
	repair = sync.OnceFunc(repair)
	c.repairs = append(c.repairs, repair)
	c.after(d, "", repair)
}

func (c *raftCluster) heal() {
	c.tracef("all faults end")
	c.isHealed = true
	c.interruptions.end()
	for _, repair := range c.repairs {
		repair()
	}
}

func (c *raftCluster) cutPowerAtSync(n *raftNode) {
	l, rng := n.life, c.rng
	l.disk.beforeSync = func() {
		c.inStream(rng, func() {
			c.after(c.between(0, 2*c.interruptions.maxSync), "", func() {
				if l.isAlive() && !c.isHealed {
					n.cutPower(rng)
				}
			})
		})
	}
}

func (c *raftCluster) blackout(*raftNode) {
	if c.rng.IntN(3) == 0 {
		for _, n := range c.inService() {
			n.cutPower(c.rng)
		}
	}
}

// resign is what a broker does when the disk of its node hangs.
func (c *raftCluster) resign(n *raftNode) {
	if member := n.life.member; member != nil {
		c.tracef("node %d resigns", n.id)
		member.Resign()
	}
}

func (c *raftCluster) cut(from, to *raftNode, d time.Duration) {
	if from != to {
		c.tracef("the link from %d to %d is cut for %v", from.id, to.id, d)
		c.repairAfter(d, c.network.Cut(from.host, to.host))
	}
}

func (c *raftCluster) cutOneLink(n *raftNode) {
	ends := []*raftNode{n, oneOf(c.rng, c.nodes...)}
	from := c.rng.IntN(2)
	c.cut(ends[from], ends[1-from], c.outage())
}

// isolate cuts all links of a node in one direction, or in both.
func (c *raftCluster) isolate(n *raftNode) {
	directions, d := 1+c.rng.IntN(3), c.outage()
	for _, other := range c.inService() {
		if directions&1 != 0 {
			c.cut(n, other, d)
		}
		if directions&2 != 0 {
			c.cut(other, n, d)
		}
	}
}

func (c *raftCluster) partition(*raftNode) {
	sides, d := c.rng.Uint64(), c.outage()
	for _, from := range c.inService() {
		for _, to := range c.inService() {
			if sides>>from.id&1 != sides>>to.id&1 {
				c.cut(from, to, d)
			}
		}
	}
}

func (c *raftCluster) resetConnections(*raftNode) {
	for _, conn := range c.network.Conns() {
		if c.rng.IntN(4) == 0 {
			conn.Reset()
		}
	}
}

// storeTimeout is how long a write to the Raft store may hang without fast failure detection, before the node exits.
const storeTimeout = 20 * time.Second

func (c *raftCluster) hangDisk(n *raftNode) {
	disk, d := n.life.disk, c.outage()
	if disk.isHanging {
		return
	}
	if c.rng.IntN(5) == 0 {
		d, disk.isFaulty = storeTimeout+d, disk.isFaulty || !c.mix.detectsEarly
	}
	c.tracef("the disk of node %d hangs for %v", n.id, d)
	disk.isHanging, disk.hasHung = true, true
	c.repairAfter(d, disk.resume)
}

// failWrite fails one of the next operations that change the disk.
func (c *raftCluster) failWrite(n *raftNode) {
	disk, spared := n.life.disk, c.rng.IntN(8)
	disk.SetHook(func(op vfs.Op) error {
		if spared--; spared != -1 || c.isHealed {
			return nil
		}
		c.tracef("node %d fails to %s %s", n.id, op.Kind, op.Path)
		disk.isFaulty = true
		return syscall.EIO
	})
}

// corruptEntries changes what a process reads from its Raft store. A restart ends the fault.
func (c *raftCluster) corruptEntries(n *raftNode) {
	l := n.life
	if l.store == nil || l.member == nil || l.disk.isFaulty {
		return
	}
	c.tracef("the entries of node %d are corrupt", n.id)
	l.disk.isFaulty = true
	l.store.Corrupt()
	c.repairAfter(c.outage(), func() {
		if l.isAlive() {
			n.kill()
		}
	})
}

// longestHangDetection is how long a leader without fast failure detection may wait for its state machine.
const longestHangDetection = storeTimeout + 8*time.Second

// electionTime allows for the library's timeouts, and for several split votes.
const electionTime = 15 * time.Second

// leaderLosses are lasting faults of the leader of a healthy quorum.
var leaderLosses = []raftFault{
	{"stop", func(_ *raftCluster, n *raftNode) { n.life.stop() }},
	{"kill", func(_ *raftCluster, n *raftNode) { n.kill() }},
	{"power cut", func(_ *raftCluster, n *raftNode) { n.cutPower(nil) }},
	{"cut of its incoming links", (*raftCluster).deafen},
	{"hanging disk", (*raftCluster).hangForGood},
	{"failed disk", (*raftCluster).failForGood},
}

func (c *raftCluster) deafen(n *raftNode) {
	for _, other := range c.nodes {
		c.cut(other, n, time.Hour)
	}
}

func (c *raftCluster) hangForGood(n *raftNode) {
	disk := n.life.disk
	disk.isHanging, disk.isFaulty = true, true
	c.repairAfter(time.Hour, disk.resume)
}

func (c *raftCluster) failForGood(n *raftNode) {
	disk := n.life.disk
	disk.isFaulty = true
	disk.SetHook(func(vfs.Op) error { return syscall.EIO })
}
