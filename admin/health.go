package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Health is the state of a cluster, as far as the principal may see it.
type Health struct {
	Healthy bool `json:"healthy"`
	// Problems say why the cluster is not healthy.
	Problems []string `json:"problems"`
	// Skipped names the checks that the principal is not allowed to make.
	Skipped   []string `json:"skipped"`
	ClusterID string   `json:"clusterId"`
	Brokers   []Broker `json:"brokers"`
	Quorum    *Quorum  `json:"quorum"` // nil if unknown; never has a snapshot

	Topics     int `json:"topics"`
	Partitions int `json:"partitions"`
	// Offline partitions have no leader, and those under min ISR refuse acks=all.
	// UnderReplicated ones have a replica out of sync, other than one that is being added.
	// Each is TOPIC-N, and stands only in the first list that applies.
	Offline         []string `json:"offline"`
	UnderMinISR     []string `json:"underMinIsr"`
	UnderReplicated []string `json:"underReplicated"`
	Reassigning     int      `json:"reassigning"`
}

// controllerTimeout bounds the questions of a health check to the active controller, which
// a broker holds while there is none.
const controllerTimeout = 5 * time.Second

// maxVoterLag is how long a healthy voter may go without catching up.
const maxVoterLag = 10 * time.Second

// Health checks the brokers, the quorum and all partitions. It returns an error only if no
// broker responds.
func (c *Client) Health(ctx context.Context) (*Health, error) {
	return call(ctx, c, func(ctx context.Context) (_ *Health, err error) {
		h := &Health{Problems: []string{}, Skipped: []string{}, Offline: []string{}, UnderMinISR: []string{}, UnderReplicated: []string{}}
		adding := h.checkQuorum(ctx, c)
		if h.Brokers, err = c.brokers(ctx); err != nil {
			return nil, err
		}
		meta, err := c.metadata(ctx)
		if err != nil {
			return nil, err
		}
		h.ClusterID, h.Topics = text(meta.ClusterID), len(meta.Topics)
		h.checkBrokers(meta.Topics)
		h.checkPartitions(meta.Topics, adding, h.minISRs(ctx, c, meta.Topics))
		h.Healthy = len(h.Problems) == 0
		return h, nil
	})
}

// AwaitHealth repeats Health until the cluster is healthy or the limit has passed, and returns
// the last result. It outlasts an outage, but not a refused login.
func (c *Client) AwaitHealth(ctx context.Context, limit time.Duration) (*Health, error) {
	return repeat(ctx, limit, func() (*Health, error) { return c.Health(ctx) },
		func(h *Health, err error) bool { return isFinal(err) || err == nil && h.Healthy })
}

func (h *Health) problemf(format string, args ...any) {
	h.Problems = append(h.Problems, fmt.Sprintf(format, args...))
}

// failed records a check that could not be made.
func (h *Health) failed(check string, err error) {
	if err = convert(err, ""); errors.Is(err, protocol.ErrClusterAuthorizationFailed) || errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
		h.Skipped = append(h.Skipped, fmt.Sprintf("%s: %v", check, err))
	} else {
		h.problemf("%s: %v", check, err)
	}
}

// checkQuorum also returns the replicas that reassignments are adding.
func (h *Health) checkQuorum(ctx context.Context, c *Client) (adding map[topicIndex][]int32) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	defer c.reportDelay(errNoController)()
	resp, err := describeQuorum().RequestWith(ctx, c.kgo)
	if err == nil {
		h.Quorum, _, err = readQuorum(resp)
	}
	if ctx.Err() != nil {
		err = errNoController
	}
	if err != nil {
		h.failed("quorum", err)
		return nil
	}
	for _, v := range h.Quorum.Voters {
		if v.Node != h.Quorum.Leader && (v.LagMs < 0 || v.LagMs > maxVoterLag.Milliseconds()) {
			h.problemf("voter %d is down or lagging", v.Node)
		}
	}
	moves, err := listReassignments(ctx, c.kgo)
	if err != nil {
		h.failed("reassignments", err)
	}
	adding = make(map[topicIndex][]int32)
	for _, m := range moves {
		adding[m.key] = idsWithout(m.To, m.From)
	}
	h.Reassigning = len(moves)
	return adding
}

// checkBrokers also finds the brokers that only partitions still name.
func (h *Health) checkBrokers(topics []topicMetadata) {
	up := make(map[int32]bool)
	for _, t := range topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				up[id] = false
			}
		}
	}
	for _, b := range h.Brokers {
		up[b.ID] = !b.Fenced
	}
	for _, id := range slices.Sorted(maps.Keys(up)) {
		if !up[id] {
			h.problemf("broker %d is down; start it, or remove it with klamm broker decommission %[1]d", id)
		}
	}
}

// minISRs returns min.insync.replicas of the topics that have a replica out of sync.
func (h *Health) minISRs(ctx context.Context, c *Client, topics []topicMetadata) map[string]int {
	var affected []topicMetadata
	for _, t := range topics {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) }) {
			affected = append(affected, t)
		}
	}
	required, err := minInSyncReplicas(ctx, c.kgo, affected)
	if err != nil {
		h.failed("min.insync.replicas", err)
	}
	return required
}

func (h *Health) checkPartitions(topics []topicMetadata, adding map[topicIndex][]int32, minISR map[string]int) {
	for _, t := range topics {
		h.Partitions += len(t.Partitions)
		for _, p := range t.Partitions {
			key := topicIndex{text(t.Topic), p.Partition}
			expected := idsWithout(p.Replicas, adding[key])
			switch {
			case p.Leader < 0:
				h.Offline = append(h.Offline, key.String())
			case len(p.ISR) < min(minISR[key.topic], len(expected)):
				h.UnderMinISR = append(h.UnderMinISR, key.String())
			case len(idsWithout(expected, p.ISR)) > 0:
				h.UnderReplicated = append(h.UnderReplicated, key.String())
			}
		}
	}
	report := func(state string, partitions []string) {
		if len(partitions) > 0 {
			h.problemf("%s partitions: %d, such as %s", state, len(partitions), partitions[0])
		}
	}
	report("offline", h.Offline)
	report("under min ISR", h.UnderMinISR)
	report("under-replicated", h.UnderReplicated)
}
