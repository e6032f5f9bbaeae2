package sim

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// TestServer runs the seeds with protocol/server and protocol/client, a twentieth as many as TestSim.
func TestServer(t *testing.T) {
	all := playSeeds(t, firstServerSeed+*firstSeed, max(*seeds/20, 1))
	if *seeds >= 100 && min(all.acknowledged, all.orderedResponses, all.abandonedRequests, all.refusedRequests, all.memoryWaits, all.turnWaits) == 0 ||
		*seeds >= 1000 && min(all.fullListeners, all.skippedDepartures, all.renewedLogins, all.throttledResponses) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

const (
	// bulkTopic has one partition for each broker, and takes batches of any size.
	bulkTopic = "safebulk"
	// patience is for how long a well-behaved client waits, the default of request.timeout.ms.
	patience = 30 * time.Second
	// drainTime covers the timeouts of connections that wait for each other's memory.
	drainTime = 3 * time.Minute
	// sampleInterval is the pause between two looks at the budgets.
	sampleInterval = 50 * time.Millisecond
)

// serverRun is a cluster whose nodes and clients talk through protocol/server and protocol/client, over simnet.
type serverRun struct {
	w       *world
	limits  serverLimits
	network *simnet.Network
	// certificates is nil unless the secure listener uses TLS.
	certificates *certificates
	// nodes has the latest process of each node. The map does not change after the start.
	nodes map[protocol.NodeID]*atomic.Pointer[serverNode]
	topic *metadata.Topic

	// visits is the context of the current clients, and active counts those that have not returned.
	visits context.Context
	active atomic.Int32
	hosts  int
	// isRestarting is set once the test has stopped a node. From then on requests may fail.
	isRestarting atomic.Bool
	// bulkBytes is how much the clients may still store in large batches.
	bulkBytes atomic.Int64

	mu sync.Mutex
	// departures have not been checked yet.
	departures []departure
}

func newServerRun(d *driver, seed uint64) *serverRun {
	m := mix{
		combined: true, brokers: 3, controllers: 3, evidence: true, earlyFencing: seed%earlyFencingEvery == 0,
		gap: d.between(150*time.Millisecond, 600*time.Millisecond), during: d.between(5*time.Second, 12*time.Second),
		faults: map[string]int{},
	}
	for _, name := range slices.Sorted(maps.Keys(clientFaults)) {
		if d.rng.IntN(3) > 0 {
			m.faults[name] = 1 + d.rng.IntN(8)
		}
	}
	w := d.addWorld(seed, m)
	s := &serverRun{w: w, limits: drawServerLimits(d.rng), nodes: map[protocol.NodeID]*atomic.Pointer[serverNode]{}}
	delays := rand.New(rand.NewPCG(d.rng.Uint64(), 0))
	s.network = simnet.New(simnet.Config{
		BufferBytes: s.limits.socketBytes,
		Delay:       func(_, _ string) time.Duration { return time.Duration(100+delays.IntN(1500)) * time.Microsecond },
		Sent: func(from, to string, data []byte) {
			w.tracef("%s → %s %d bytes, CRC %08x", from, to, len(data), crc32.ChecksumIEEE(data))
		},
	})
	for _, n := range w.nodes {
		s.nodes[n.id] = new(atomic.Pointer[serverNode])
		s.host(n.id)
	}
	if s.limits.hasTLS {
		s.certificates = newCertificates(d.t)
	}
	s.bulkBytes.Store(4 << 20)
	w.net.servers = s
	return s
}

func (s *serverRun) host(id protocol.NodeID) *simnet.Host {
	name, _ := address(id, protocol.BrokerListener)
	return s.network.Host(name)
}

func (s *serverRun) run() {
	w := s.w
	defer w.sleep(time.Second) // The last round of turns and the timers of closed connections must end in the bubble.
	defer w.end()
	w.tracef("limits: %+v", s.limits)
	w.boot()
	if s.prepare(); w.failure() != "" {
		return
	}
	w.afterStep = s.checkNodesAreUnharmed
	w.load.repeat(sampleInterval, sampleInterval+time.Millisecond, s.sampleBudgets)
	s.serveClients(func() { w.drive(w.mix.during, nil) })
	s.awaitEmptyBudgets()
	for _, n := range w.nodes {
		s.nodes[n.id].Load().checkMetrics()
	}
	s.checkServiceHasReturned()
	if w.failure() != "" {
		return
	}
	s.checkStoredValues()

	w.afterStep = nil
	w.inject("shutdown", func() { s.serveClients(s.shutDownOne) })
	w.load.stop()
	w.heal()
	w.awaitWhole()
	s.awaitEmptyBudgets()
	if w.awaitWhole(); w.failure() == "" {
		w.check.final()
		s.checkStoredValues()
	}
}

// prepare creates the topic and the quota, and waits until all brokers serve the topic.
func (s *serverRun) prepare() {
	w := s.w
	w.awaitWhole()
	w.drive(time.Second, nil) // A broker opens its listeners after it has been unfenced.
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = bulkTopic, 3, 3
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: segmentBytesKey, Value: new("524288")},
		{Name: "min.insync.replicas", Value: new("2")},
	}
	w.load.ask(w.node(1), &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}, nil)
	w.load.ask(w.node(1), &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new(throttledClientID)}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: throttledBytesPerSecond}},
	}}}, nil)
	w.drive(patience, func() bool { return has(w.check.newestImage(), bulkTopic) })
	w.awaitWhole()
	var isCreated bool
	if s.topic, isCreated = w.check.newestImage().Topic(bulkTopic); !isCreated {
		w.failf("%s is not created", bulkTopic)
	}
}

// serveClients runs well-behaved clients and the faults during a call, and then waits for all clients to return.
func (s *serverRun) serveClients(meanwhile func()) {
	w := s.w
	visits, stop := context.WithCancel(w.done)
	defer stop()
	s.visits = visits
	for _, n := range w.nodes {
		for _, behaviour := range []func(*visitor){(*visitor).shareConnections, (*visitor).useSerially, (*visitor).pipeline} {
			s.visit(n, "client", func(v *visitor) {
				for visits.Err() == nil && w.failure() == "" {
					behaviour(v)
					v.pause(100*time.Millisecond, time.Second)
				}
			})
		}
	}
	// Faults that are aimed at one node compete for its budgets.
	var next func()
	next = func() {
		if visits.Err() != nil {
			return
		}
		if name := pick(w.rng, w.mix.faults); name != "" {
			w.inject(name, func() {
				target := w.node(w.mix.victim)
				if w.rng.IntN(4) == 0 {
					target = w.anyNode()
				}
				s.visit(target, "rogue", clientFaults[name])
			})
		}
		w.after(w.between(0, 2*w.mix.gap), "", next)
	}
	w.inOwnStream(func() { w.after(0, "", next) })
	meanwhile()
	stop()
	w.tracef("the clients stop")
	if !s.awaitClients(drainTime) {
		w.failf("%d clients have not returned after %v", s.active.Load(), drainTime)
	}
}

func (s *serverRun) awaitClients(limit time.Duration) (haveReturned bool) {
	s.w.drive(limit, func() bool { return s.active.Load() == 0 })
	return s.active.Load() == 0
}

// checkNodesAreUnharmed is invariant 30. Only clients are at fault, so no broker may be fenced or leave an ISR.
func (s *serverRun) checkNodesAreUnharmed() {
	img := s.w.check.newestImage()
	for b := range img.Brokers() {
		if b.Fenced {
			s.w.failf("invariant 30: clients have got broker %d fenced", b.ID)
		}
	}
	for topic := range img.Topics() {
		for p := range topic.Partitions() {
			if len(p.ISR) < len(p.Replicas) {
				s.w.failf("invariant 30: clients have got a replica of %s-%d out of the ISR: %s", topic.Name, p.ID, brief(p))
			}
		}
	}
}

// checkServiceHasReturned is the second half of invariant 30.
func (s *serverRun) checkServiceHasReturned() {
	const within = 2 * time.Second
	checkServed := func(n *node) {
		if s.visit(n, "client", (*visitor).useEachListener); !s.awaitClients(within) {
			s.w.failf("invariant 30: all other clients have left, and node %d does not serve a new client within %v", n.id, within)
		}
	}
	for _, n := range s.w.nodes {
		checkServed(n)
	}
	if victim := s.w.node(s.w.mix.victim); s.limits.connectionRate != server.Unlimited {
		s.w.inject("storm on the inter-broker listener", func() { s.visit(victim, "rogue", (*visitor).exceedConnectionRate) })
		s.awaitClients(patience)
		checkServed(victim)
	}
}

// shutDownOne shuts the victim down among its clients, which must not keep it running.
func (s *serverRun) shutDownOne() {
	w := s.w
	w.drive(w.between(500*time.Millisecond, 2*time.Second), nil)
	n := w.node(w.mix.victim)
	s.isRestarting.Store(true)
	n.shutDown()
	if w.drive(patience, n.dead); !n.dead() {
		w.failf("invariant 30: node %d has not shut down after %v", n.id, patience)
		return
	}
	w.drive(longRoundTime+time.Second, nil) // The last round of turns ends.
	if leak := s.nodes[n.id].Load().leak(); leak != "" {
		w.failf("node %d has shut down, and %s", n.id, leak)
	}
}

// awaitEmptyBudgets waits until the servers have closed the connections that clients have left open, and hold nothing.
func (s *serverRun) awaitEmptyBudgets() {
	leak := func() string {
		for _, n := range s.w.nodes {
			if leak := s.nodes[n.id].Load().leak(); leak != "" {
				return fmt.Sprintf("on node %d %s", n.id, leak)
			}
		}
		return ""
	}
	for end := time.Now().Add(drainTime); s.w.failure() == ""; {
		s.w.drive(200*time.Millisecond, nil)
		if s.w.interruptions.asleep > 0 {
			continue
		}
		if leak := leak(); leak == "" {
			return
		} else if time.Now().After(end) {
			s.w.failf("the budgets do not return to zero: %v after the last client, %s", drainTime, leak)
		}
	}
}

func (s *serverRun) sampleBudgets() {
	for _, n := range s.w.nodes {
		if !n.dead() && s.w.interruptions.asleep == 0 {
			s.nodes[n.id].Load().sampleBudgets()
		}
	}
}

// count increments a field of the world's counts, from any goroutine.
func (s *serverRun) count(counter *int) {
	s.w.check.mu.Lock()
	defer s.w.check.mu.Unlock()
	*counter++
}
