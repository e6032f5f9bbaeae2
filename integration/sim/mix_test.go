package sim

import (
	"math/rand/v2"
	"time"

	"github.com/klamm/klamm/protocol"
)

// mix is what a seed's run is made of: which faults, and how much of them. A run
// in which everything happens all the time explores less than many that differ.
type mix struct {
	combined bool // nodes are controller and broker, or one of both
	brokers  int
	// controllers are one or three.
	controllers int
	faults      map[string]int // weights
	gap         time.Duration  // between two faults, on average
	slow        int            // of 100 messages, how many are slow
	stray       int            // of 1000, how many come when nobody waits for them any more
	victim      protocol.NodeID
	// roundTrip is the most that distance adds between two nodes. Scripts leave it at 0.
	roundTrip time.Duration
	// synced: every record of safe topics is synced before it counts
	// (flush.messages), so power may be cut at any broker, and at all.
	synced   bool
	during   time.Duration
	evidence bool
	// earlyFencing lets brokers ping each other, and the controller evict the silent ones.
	earlyFencing bool
	// transactions adds transactional clients, and compacts the topics that they write to.
	transactions bool
	// members adds a group whose members use the consumer protocol, the classic one, or both.
	members bool
	// shares adds a share group.
	shares bool
	// twoDirs gives each broker two log directories, between which replicas move.
	twoDirs bool
	// diskFaults lets a script damage and fill disks, and the brokers repair their logs.
	diskFaults bool
	// diskErrors lets any file operation fail, and the load delete records of wild topics.
	diskErrors bool
	// withoutELR formats the cluster without eligible leader replicas, as Kafka 3.9 has it.
	withoutELR bool
	// tiered gives the brokers a bucket, and tiers the topics of clients.
	tiered bool
	// backup takes recovery points, and leaves some topics untiered. It needs tiered and transactions.
	backup bool
	// mirrors makes the cluster copy the topics of another. It needs transactions.
	mirrors bool
	// balancer checks the balancer's moves. handsOff then keeps the load from reassigning partitions.
	balancer, handsOff bool
	// smallDisks gives the brokers volumes, of which one needs the balancer's relief.
	smallDisks bool
	// outages cuts the power of all nodes, after each log was written back at another moment. It needs
	// transactions and shares. With synced, only the topics of clients have flush.messages.
	outages bool
	// sickness is a fault of the victim that lasts for the whole run. It needs earlyFencing.
	sickness sickness
	// remedies gives sessions their default timeout, and followers small fetches. It needs earlyFencing.
	remedies bool
	// racks holds each broker's rack, or is nil.
	racks map[protocol.NodeID]string
}

func newMix(rng *rand.Rand) mix {
	m := mix{
		combined: rng.IntN(3) == 0, brokers: 3 + rng.IntN(2), controllers: 3, faults: map[string]int{},
		gap:  time.Duration(200+rng.IntN(1500)) * time.Millisecond,
		slow: rng.IntN(15), stray: max(0, rng.IntN(12)-4),
		during:   time.Duration(20+rng.IntN(25)) * time.Second,
		evidence: rng.IntN(4) > 0,
	}
	if rng.IntN(5) == 0 {
		m.controllers = 1
	}
	for _, fault := range faultNames() {
		if rng.IntN(3) > 0 {
			m.faults[fault] = 1 + rng.IntN(8)
		}
	}
	// Who ends uncleanly is taken for one that may have lost records. With both in
	// one run there may be nobody left who has not (KIP-966).
	switch {
	case rng.IntN(2) == 0:
		delete(m.faults, "power cut")
	case m.faults["power cut"] > 0 && rng.IntN(3) == 0:
		m.synced = true
	case m.faults["power cut"] > 0:
		for _, fault := range []string{"kill", "kill all", "failed write", "failed sync", "failed directory"} {
			delete(m.faults, fault)
		}
	}
	if !m.synced {
		delete(m.faults, "blackout")
	}
	m.roundTrip = drawRoundTrip(rng)
	return m
}

// losesRecords reports whether even safe topics lose acknowledged records.
func (m *mix) losesRecords() bool { return m.outages && !m.synced }

func (m *mix) sessionTimeout() time.Duration {
	if m.remedies {
		return 9 * time.Second
	}
	return sessionTimeout
}

// calm lowers the rates of faults. A transaction or a rebalance takes dozens of messages, so few would end at the usual ones.
func (m *mix) calm() { m.gap, m.slow, m.stray = 2*m.gap, m.slow/3, (m.stray+1)/2 }
