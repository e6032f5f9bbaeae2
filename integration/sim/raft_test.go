package sim

import (
	"context"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/protocol"
)

// raftEvent is something that the seeds with the real Raft must achieve.
type raftEvent string

const (
	acknowledgedChanges raftEvent = "acknowledged changes"
	raftElections       raftEvent = "epochs with a committed batch"
	replacedEntries     raftEvent = "entries that a later leader has replaced"
	installedSnapshots  raftEvent = "installed snapshots"
	addedVoters         raftEvent = "added voters"
	removedVoters       raftEvent = "removed voters"
	wipedVoters         raftEvent = "wiped voters"
)

var raftEvents = []raftEvent{acknowledgedChanges, raftElections, replacedEntries, installedSnapshots, addedVoters, removedVoters, wipedVoters}

// TestRaft runs the seeds with the real quorum members, a fifth as many as TestSim.
func TestRaft(t *testing.T) {
	needOverlay(t)
	all := playSeeds(t, firstRaftSeed+*firstSeed, *seeds/5)
	for _, event := range raftEvents {
		if *seeds >= 100 && all.raft[event] == 0 {
			t.Errorf("the seeds try too little: they have no %s", event)
		}
	}
}

// quorumKind is one of the ways to form a quorum (docs/reference/quorum.md).
type quorumKind string

const (
	staticQuorum      quorumKind = "static"
	dynamicQuorum     quorumKind = "dynamic"
	selfManagedQuorum quorumKind = "self-managed"
)

// raftMix is what a seed has drawn.
type raftMix struct {
	kind             quorumKind
	voters           int // at the start
	detectsEarly     bool
	snapshotBytes    int64
	trailingEntries  uint64
	bufferBytes      int
	maxDelay         time.Duration
	slowPerThousand  int // of the writes to a connection
	faults           map[string]int
	gap, during      time.Duration // the mean time between two faults, and how long they go on
	hasBusyOperator  bool
	meanWriteSpacing time.Duration
}

func newRaftMix(rng *rand.Rand) raftMix {
	m := raftMix{
		kind:             oneOf(rng, staticQuorum, dynamicQuorum, dynamicQuorum, selfManagedQuorum),
		voters:           oneOf(rng, 1, 3, 3, 3, 3, 5),
		detectsEarly:     rng.IntN(3) > 0,
		snapshotBytes:    oneOf[int64](rng, 500, 2000, 1<<20),
		trailingEntries:  oneOf[uint64](rng, 18, 18, 60),
		bufferBytes:      64 << 10,
		maxDelay:         oneOf(rng, time.Millisecond, 15*time.Millisecond, 50*time.Millisecond),
		slowPerThousand:  oneOf(rng, 0, 0, 3, 20),
		faults:           map[string]int{},
		gap:              oneOf(rng, 500*time.Millisecond, 1500*time.Millisecond, 4*time.Second),
		during:           time.Duration(30+rng.IntN(30)) * time.Second,
		hasBusyOperator:  rng.IntN(3) > 0,
		meanWriteSpacing: oneOf(rng, 100*time.Millisecond, 500*time.Millisecond),
	}
	if m.maxDelay == time.Millisecond {
		m.bufferBytes = 512 // At a distance, such a window would carry less than the clients write.
	}
	for _, fault := range raftFaults {
		m.faults[fault.name] = oneOf(rng, 0, 0, 1, 4)
	}
	return m
}

// raftCluster is a quorum of real controllers, with one observer and without brokers. Its nodes talk over byte streams.
// It needs the runtime of scripts/sim, on which one goroutine runs at a time, and so has no locks.
type raftCluster struct {
	*clusterDriver
	mix     raftMix
	log     zerolog.Logger
	network *simnet.Network
	// nodes are the first voters, two spare controllers, and the observer. Their IDs count from 1.
	nodes  []*raftNode
	client *simnet.Process
	check  raftChecks

	isHealed bool
	// repairs end the faults that are in progress. Each may be called twice.
	repairs []func()
	// ended ends when the run does.
	ended context.Context
	tasks sync.WaitGroup
}

func newRaftCluster(d *driver, seed uint64) *raftCluster {
	c := &raftCluster{mix: newRaftMix(d.rng)}
	// The checks see each change of a store or an image when it happens, so a step is only counted.
	c.clusterDriver = &clusterDriver{driver: d, afterEvent: func() { c.check.steps++ }}
	c.log = zerolog.New(c.clusterDriver)
	c.network = simnet.New(simnet.Config{
		Delay:       c.delay,
		BufferBytes: c.mix.bufferBytes,
		Sent: func(from, to string, data []byte) {
			c.tracef("%s → %s %d bytes, CRC %08x", from, to, len(data), crc32.ChecksumIEEE(data))
		},
	})
	c.client = c.network.Host("client").Start()
	for id := range protocol.NodeID(c.mix.voters + spareControllers + 1) {
		c.nodes = append(c.nodes, newRaftNode(c, id+1))
	}
	c.check = newRaftChecks(c)
	// After a fatal error, and sometimes at a shutdown, the library leaves a future unanswered (raftlog/future.go).
	d.counted, d.mayLeak = &c.check.counts, true
	c.tracef("seed %d: %+v", seed, c.mix)
	return c
}

const spareControllers = 2

func (c *raftCluster) node(id protocol.NodeID) *raftNode { return c.nodes[id-1] }
func (c *raftCluster) founders() []*raftNode             { return c.nodes[:c.mix.voters] }
func (c *raftCluster) controllers() []*raftNode          { return c.nodes[:len(c.nodes)-1] }
func (c *raftCluster) observer() *raftNode               { return c.nodes[len(c.nodes)-1] }

// inService returns the nodes that should be running.
func (c *raftCluster) inService() []*raftNode {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *raftNode) bool { return !n.isInService })
}

func (c *raftCluster) delay(from, to string) time.Duration {
	most := c.mix.maxDelay
	switch {
	case from == to:
		most = 100 * time.Microsecond
	case !c.isHealed && c.delays.IntN(1000) < c.mix.slowPerThousand:
		most = 3 * time.Second
	}
	return most/10 + time.Duration(c.delays.Int64N(int64(most)))
}

// spawn starts a client, which is never interrupted and has a random stream of its own.
func (c *raftCluster) spawn(task func(*rand.Rand)) {
	rng := rand.New(rand.NewPCG(c.rng.Uint64(), 0))
	c.tasks.Go(func() {
		seeded.Exempt()
		task(rng)
	})
}

// tick makes the driver evaluate its condition regularly.
func (c *raftCluster) tick() { c.after(100*time.Millisecond, "", c.tick) }

func (c *raftCluster) run() {
	var cancel context.CancelFunc
	c.ended, cancel = context.WithCancel(context.Background())
	defer func() {
		c.heal()
		cancel()
		for _, n := range c.nodes {
			n.isInService = false
			n.kill()
		}
		c.client.Kill()
		c.tasks.Wait()
	}()
	for _, n := range c.founders() {
		n.install(asFounder)
	}
	c.observer().install(asFounder)
	c.tick()
	for range raftWriters {
		c.spawn(c.writeSteadily)
	}
	var operator raftOperator
	if c.mix.hasBusyOperator {
		c.spawn(func(rng *rand.Rand) { operator.run(c, rng) })
	}
	c.inOwnStream(func() { c.after(c.between(0, 4*time.Second), "", c.strikeAndGoOn) })
	c.drive(c.mix.during, nil)
	c.heal()
	c.awaitQuorum("the last fault")
	c.await(recoveryTime, operator.pending)
	c.await(recoveryTime, c.check.lagging)
	c.await(recoveryTime, c.check.unawareOfAVoter)
	c.loseLeader()
	c.check.checkAcknowledged()
}

// recoveryTime is far more than an election takes, with the longest backoffs before it.
const recoveryTime = time.Minute

// await drives until obstacle returns nothing, and otherwise fails with its result.
func (c *raftCluster) await(limit time.Duration, obstacle func() string) {
	c.drive(limit, func() bool { return obstacle() == "" })
	if why := obstacle(); why != "" {
		c.failf("within %v, %s", limit, why)
	}
}

// awaitQuorum waits until a change that a client sends from now on is acknowledged.
func (c *raftCluster) awaitQuorum(after string) {
	since := time.Now()
	c.await(recoveryTime, func() string {
		if c.check.lastAcknowledgedSend.After(since) {
			return ""
		}
		return "the quorum does not return after " + after
	})
}

// loseLeader checks that the other voters replace the leader in time. That also shows that Raft's members are the
// voters that the log lists.
func (c *raftCluster) loseLeader() {
	leader, loss := c.leader(), oneOf(c.rng, leaderLosses...)
	if len(c.check.voters()) < 3 || leader == nil || c.failure() != "" {
		return
	}
	limit, epoch := electionTime, c.check.newest.Epoch()
	c.tracef("the leader, node %d, suffers a %s", leader.id, loss.name)
	leader.isInService = false
	disk := leader.life.disk
	if loss.strike(c, leader); disk.isHanging {
		limit += longestHangDetection
	}
	c.await(limit, func() string {
		if c.check.newest.Epoch() > epoch {
			return ""
		}
		return "no voter replaces the leader after a " + loss.name
	})
	c.awaitQuorum("the leader's " + loss.name)
	c.heal()
	leader.isInService = true
	leader.start()
	c.await(recoveryTime, c.check.lagging)
}

// leader returns the running node that believes that it leads the highest epoch, or nil.
func (c *raftCluster) leader() (leader *raftNode) {
	var highest protocol.ControllerEpoch
	for _, n := range c.controllers() {
		if l := n.life; l != nil && l.member != nil {
			if id, _ := l.member.Leader(); id == n.id && l.member.Epoch() > highest {
				leader, highest = n, l.member.Epoch()
			}
		}
	}
	return leader
}
