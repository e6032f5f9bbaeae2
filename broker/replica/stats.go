package replica

import (
	"slices"
	"sync/atomic"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
)

// Stats holds the metrics of a broker's replicas.
type Stats struct {
	Partitions int // replicas
	Offline    int // replicas whose log cannot be used
	// Leaders and the following fields cover the partitions that this broker leads.
	Leaders         int
	UnderReplicated []protocol.TopicPartition // fewer in sync than are assigned
	UnderMinISR     []protocol.TopicPartition // fewer in sync than min.insync.replicas
	AtMinISR        int                       // exactly min.insync.replicas in sync
	Reassigning     int
	Led             []LedPartition
	// Lags has an entry for each follower on this broker. MaxLag is the largest.
	Lags   []Lag
	MaxLag int64
	// Topics has an entry for each topic with a replica on this broker.
	Topics []TopicStats
}

// LedPartition is the replication state of a partition that this broker leads.
type LedPartition struct {
	protocol.TopicPartition
	Replicas, InSync, MinInSync int
}

// Lag is how many committed records a follower lacks, according to its last fetch response.
type Lag struct {
	protocol.TopicPartition
	Leader  protocol.NodeID
	Records int64
}

// TopicStats is the traffic of one topic.
type TopicStats struct {
	Topic   string
	Led     bool // this broker leads one of its partitions
	traffic *Traffic
}

// Of returns a count. ok is false if the count is not kept per topic, or applies only to leaders
// and this broker leads none of the topic's partitions.
func (t TopicStats) Of(c Count) (n int64, ok bool) {
	return t.traffic.Of(c), c < BadCRC && (t.Led || !c.ofLeaders())
}

// Stats collects the metrics of all replicas.
func (m *Manager) Stats() Stats {
	var s Stats
	topics := make(map[*Traffic]*TopicStats)
	for p := range m.Partitions() {
		led := p.stats(&s)
		t := topics[p.traffic]
		if t == nil {
			t = &TopicStats{Topic: p.tp.Topic, traffic: p.traffic}
			topics[p.traffic] = t
		}
		t.Led = t.Led || led
	}
	for _, t := range topics {
		s.Topics = append(s.Topics, *t)
	}
	return s
}

// Traffic returns the counters for all topics together.
func (m *Manager) Traffic() *Traffic { return &m.traffic }

// stats adds the replica to s, and reports whether it is the leader.
func (p *Partition) stats(s *Stats) (led bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleDeleted {
		return false
	}
	s.Partitions++
	switch p.role {
	case roleNone:
		if p.err != nil {
			s.Offline++
		}
	case roleFollower:
		if p.state.Leader == protocol.NoNode {
			break
		}
		lag := Lag{TopicPartition: p.tp, Leader: p.state.Leader, Records: max(0, p.following.leaderHighWatermark-p.log.LEO())}
		s.MaxLag = max(s.MaxLag, lag.Records)
		s.Lags = append(s.Lags, lag)
	case roleLeader:
		s.Leaders++
		inSync, minimum := len(p.isr.committed), p.minInSyncLocked()
		s.Led = append(s.Led, LedPartition{p.tp, len(p.state.Replicas), inSync, minimum})
		// Replicas that a reassignment is adding do not count as missing.
		if inSync < len(p.state.Replicas)-len(p.state.AddingReplicas) {
			s.UnderReplicated = append(s.UnderReplicated, p.tp)
		}
		switch {
		case inSync < minimum:
			s.UnderMinISR = append(s.UnderMinISR, p.tp)
		case inSync == minimum:
			s.AtMinISR++
		}
		if clusterstate.IsReassigning(p.state) {
			s.Reassigning++
		}
		return true
	}
	return false
}

// isrCounts counts the outcomes of this broker's ISR proposals.
type isrCounts struct {
	shrinks, expands, failed atomic.Int64
}

// record counts the response to a proposal.
func (c *isrCounts) record(want proposal, code protocol.Error) {
	if code != protocol.None {
		c.failed.Add(1)
		return
	}
	lacks := func(set []protocol.NodeID) func(protocol.NodeID) bool {
		return func(id protocol.NodeID) bool { return !slices.Contains(set, id) }
	}
	if slices.ContainsFunc(want.before, lacks(want.isr)) {
		c.shrinks.Add(1)
	}
	if slices.ContainsFunc(want.isr, lacks(want.before)) {
		c.expands.Add(1)
	}
}

// ISRChanges returns how often this broker's leaders have shrunk and expanded an ISR, and how many
// proposals have failed.
func (m *Manager) ISRChanges() (shrinks, expands, failed int64) {
	return m.isrs.shrinks.Load(), m.isrs.expands.Load(), m.isrs.failed.Load()
}
