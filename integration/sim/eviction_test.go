package sim

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// evictionCause matches the cause of an eviction, and captures the broker. After 9 s, a broker asks to be fenced instead.
var evictionCause = regexp.MustCompile(`broker (\d+): (?:silent: |unreachable: |writes to its disk|a write to its disk has hung for [5-8]s)`)

// longestHold is for how long an eviction can outlast its evidence.
const longestHold = 2 * time.Minute

// evictedBy returns the broker whose eviction is the cause of a record, or NoNode.
func evictedBy(cause string) protocol.NodeID {
	match := evictionCause.FindStringSubmatch(cause)
	if match == nil {
		return protocol.NoNode
	}
	id, _ := strconv.Atoi(match[1]) // The pattern has only digits.
	return protocol.NodeID(id)
}

// remainingHold returns for how long a broker's last eviction may still last.
func (c *checks) remainingHold(id protocol.NodeID) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := c.evictedAt[id]
	if len(times) == 0 {
		return 0
	}
	return max(0, longestHold-time.Since(times[len(times)-1]))
}

// maybeEvicted checks a change that removes a silent or sick broker before its session has expired.
// The partition must keep a leader and min.insync.replicas. An ISR below that minimum must not shrink.
func (c *checks) maybeEvicted(r *record.PartitionChange, img *metadata.Image) {
	topic, ok := img.TopicByID(r.TopicID)
	if !ok || evictedBy(record.CauseOf(r)) == protocol.NoNode {
		return
	}
	p, ok := topic.Partition(r.PartitionID)
	if !ok { // the same batch creates it
		return
	}
	c.evictions++
	id := evictedBy(record.CauseOf(r))
	c.evictedAt[id] = append(c.evictedAt[id], time.Now())
	// A replica that is being added counts only while it is in the ISR.
	counted := slices.DeleteFunc(slices.Clone(p.Replicas), func(id protocol.NodeID) bool {
		return slices.Contains(p.AddingReplicas, id) && !slices.Contains(r.ISR, id)
	})
	minISR := min(int(topicValues(img, topic.Name).MinInsyncReplicas), len(counted))
	if r.Leader == protocol.NoNode || r.ISR != nil && len(r.ISR) < min(minISR, len(p.ISR)) {
		c.w.failf("early fencing leaves %s-%d with ISR %v and min.insync.replicas=%d; it had %s", topic.Name, p.ID, r.ISR, minISR, brief(p))
	}
}
