package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// Election hands a partition to its preferred leader, which is its first replica.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"` // before the election; -1 for none
	Preferred int32  `json:"preferred"`
	// Error says why the preferred leader cannot be elected, or was not.
	Error string `json:"error,omitempty"`
}

// PlanElections lists the partitions that their preferred replica does not lead. The topics map
// to their partitions, or to nil for all. Without topics it covers all. It changes nothing.
func (c *Client) PlanElections(ctx context.Context, topics map[string][]int32) ([]Election, error) {
	return call(ctx, c, func(ctx context.Context) ([]Election, error) {
		resp, err := c.metadata(ctx, slices.Collect(maps.Keys(topics))...)
		if err != nil {
			return nil, err
		}
		elections := []Election{}
		for _, t := range resp.Topics {
			if len(topics) > 0 {
				if t, err = checkSelection(t, topics[text(t.Topic)]); err != nil {
					return nil, err
				}
			}
			for _, p := range t.Partitions {
				if len(p.Replicas) == 0 || p.Leader == p.Replicas[0] {
					continue
				}
				e := Election{Topic: text(t.Topic), Partition: p.Partition, Leader: p.Leader, Preferred: p.Replicas[0]}
				if p.Leader < 0 {
					e.Error = fmt.Sprintf("the partition is offline; see klamm partition recover %s/%d", e.Topic, e.Partition)
				} else if !slices.Contains(p.ISR, e.Preferred) {
					e.Error = fmt.Sprintf("broker %d is not in sync", e.Preferred)
				}
				elections = append(elections, e)
			}
		}
		c.nameEvictions(ctx, elections)
		return elections, nil
	})
}

// nameEvictions marks the elections whose preferred leader is evicted. If the broker that has just responded does not
// say which brokers are evicted, the elections stay as they are.
func (c *Client) nameEvictions(ctx context.Context, elections []Election) {
	if len(elections) == 0 {
		return
	}
	report, _, _ := askReport(ctx, ask.Within(c.briefTimeout(), c.metadataSource()), problem.Question{})
	if report == nil {
		return
	}
	for i, e := range elections {
		if e.Leader >= 0 && slices.Contains(report.Evicted, protocol.NodeID(e.Preferred)) {
			elections[i].Error = fmt.Sprintf("broker %d is evicted; klamm cluster health says why, and when that ends", e.Preferred)
		}
	}
}

// ElectPreferred holds the elections that have no Error, and returns all with their results.
// The controller elects only replicas that are in sync, so no committed record is lost.
func (c *Client) ElectPreferred(ctx context.Context, elections []Election) ([]Election, error) {
	return call(ctx, c, func(ctx context.Context) ([]Election, error) {
		var keys []topicIndex
		for _, e := range elections {
			if e.Error == "" {
				keys = append(keys, topicIndex{e.Topic, e.Partition})
			}
		}
		failed, err := c.electLeaders(ctx, keys)
		results := slices.Clone(elections)
		for i, e := range results {
			if err := failed[topicIndex{e.Topic, e.Partition}]; err != nil {
				results[i].Error = err.Error()
			}
		}
		return results, err
	})
}

// electionsPerRequest keeps the records of one request within a batch of Kafka's controller.
const electionsPerRequest = 1000

// electLeaders elects preferred leaders, and returns the errors of single partitions.
func (c *Client) electLeaders(ctx context.Context, keys []topicIndex) (map[topicIndex]error, error) {
	failed := make(map[topicIndex]error)
	for chunk := range slices.Chunk(keys, electionsPerRequest) {
		var partitions kadm.TopicsSet
		for _, key := range chunk {
			partitions.Add(key.topic, key.partition)
		}
		results, err := c.adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, partitions)
		if err != nil {
			return failed, convert(err, "")
		}
		for _, topic := range results {
			for _, r := range topic {
				if r.Err != nil && !errors.Is(r.Err, kerr.ElectionNotNeeded) {
					failed[topicIndex{r.Topic, r.Partition}] = convert(r.Err, r.ErrMessage)
				}
			}
		}
	}
	return failed, nil
}

// electAfter elects the preferred leaders after a plan. Except for a decommission, it covers all
// partitions in the plan's scope, because an interrupted run leaves no trace of the moves that
// it has completed.
func (c *Client) electAfter(ctx context.Context, l *layout, plan *Plan) error {
	moved := make(map[topicIndex]bool)
	for _, m := range plan.Moves {
		moved[m.key()] = true
	}
	var keys []topicIndex
	for _, p := range l.partitions {
		key := topicIndex{p.Topic, p.Index}
		if l.leaders[key] != p.Replicas[0] && (moved[key] || (len(plan.Leaving) == 0 && plan.covers(key))) {
			keys = append(keys, key)
		}
	}
	failed, err := c.electLeaders(ctx, keys)
	for _, key := range keys {
		err = cmp.Or(err, about("partition", key.String(), failed[key]))
	}
	return err
}
