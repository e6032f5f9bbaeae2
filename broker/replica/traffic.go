package replica

import (
	"slices"
	"sync/atomic"

	"github.com/klamm/klamm/protocol"
)

// Count identifies a counter of Traffic.
type Count int

// The counters follow Kafka's BrokerTopicMetrics.
const (
	BytesIn        Count = iota // that producers wrote
	BytesOut                    // that consumers read
	MessagesIn                  // records that producers wrote
	Rejected                    // bytes of batches that were too large
	Produces                    // produce requests, once for each partition
	ProducesFailed              // produce requests that failed with an unexpected error
	Fetches                     // fetch responses, once for each partition in them
	FetchesFailed               // fetch responses with an unexpected error

	// The remaining counters are reported only for all topics together: batches with a wrong CRC,
	// batches of another format, replication bytes, and the part of those that is for
	// reassignments.
	BadCRC
	BadMagic
	ReplicatedIn
	ReplicatedOut
	ReassignedIn
	ReassignedOut
	numCounts
)

// ofLeaders reports whether a counter applies only to leaders. A follower's value is stale, and is
// not shown.
func (c Count) ofLeaders() bool { return c != BytesOut && c != Fetches && c != FetchesFailed }

// Traffic holds the counters of one topic on this broker, or of all topics together.
type Traffic struct {
	n          [numCounts]atomic.Int64
	all        *Traffic // nil if this is the total
	partitions int      // on this broker; only Manager.Apply uses it
}

// Add adds n to a counter and to its total.
func (t *Traffic) Add(c Count, n int64) {
	t.n[c].Add(n)
	if t.all != nil {
		t.all.n[c].Add(n)
	}
}

// Of returns a count.
func (t *Traffic) Of(c Count) int64 { return t.n[c].Load() }

// CountReplicated counts the bytes that a follower has fetched.
func (p *Partition) CountReplicated(reader protocol.NodeID, bytes int) {
	p.traffic.Add(ReplicatedOut, int64(bytes))
	p.mu.Lock()
	adding := slices.Contains(p.state.AddingReplicas, reader)
	p.mu.Unlock()
	if adding {
		p.traffic.Add(ReassignedOut, int64(bytes))
	}
}

// joinTopic returns the counters for a new partition of a topic.
func (m *Manager) joinTopic(topicID protocol.UUID) *Traffic {
	t := m.topics[topicID]
	if t == nil {
		t = &Traffic{all: &m.traffic}
		m.topics[topicID] = t
	}
	t.partitions++
	return t
}

// leaveTopic drops the counters of a topic with its last partition.
func (m *Manager) leaveTopic(topicID protocol.UUID) {
	t := m.topics[topicID]
	if t.partitions--; t.partitions == 0 {
		delete(m.topics, topicID)
	}
}

// Traffic returns the counters of the partition's topic.
func (p *Partition) Traffic() *Traffic { return p.traffic }
