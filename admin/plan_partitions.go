package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/klamm/klamm/admin/internal/balance"
)

// PlanReplicationFactor plans to add or remove replicas until each partition of a topic has
// factor of them. New replicas go to the racks that have the fewest, and replicas that are
// out of sync are removed first. It changes nothing.
func (c *Client) PlanReplicationFactor(ctx context.Context, topic string, factor int) (*Plan, error) {
	if factor < 1 {
		return nil, fmt.Errorf("a replication factor must be at least 1, not %d", factor)
	}
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		t, err := c.topic(ctx, topic)
		if err != nil {
			return nil, err
		}
		after, err := balance.Resize(s.candidates(nil), s.sized(), topic, factor)
		if err != nil {
			return nil, err
		}
		plan, err := s.newPlan(after, nil, func(key topicIndex) bool { return key.topic == topic })
		if err != nil {
			return nil, err
		}
		required, err := minInSyncReplicas(ctx, c.kgo, []topicMetadata{t})
		if minISR := required[topic]; len(plan.Moves) > 0 && minISR > factor {
			plan.Risks = append(plan.Risks, fmt.Sprintf("min.insync.replicas is %d, but acks=all will wait for only %d replica(s)", minISR, factor))
		} else if len(plan.Moves) > 0 && minISR == factor && factor > 1 {
			plan.Risks = append(plan.Risks, fmt.Sprintf("min.insync.replicas is %d too, so acks=all will fail while any replica is down", minISR))
		}
		return plan, err
	})
}

// PlanMove plans to move some partitions of a topic, or all for nil, to the given brokers. The
// first is the preferred leader. It refuses to change the replication factor, and changes nothing.
func (c *Client) PlanMove(ctx context.Context, topic string, partitions, to []int32) (*Plan, error) {
	if len(slices.Compact(slices.Sorted(slices.Values(to)))) != len(to) {
		return nil, fmt.Errorf("the brokers %v contain one twice; a broker holds one replica of a partition", to)
	}
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		if _, err := c.selectedTopic(ctx, topic, partitions); err != nil {
			return nil, err
		}
		if err := s.checkKnown(to); err != nil {
			return nil, err
		}
		chosen := func(key topicIndex) bool {
			return key.topic == topic && (len(partitions) == 0 || slices.Contains(partitions, key.partition))
		}
		var warnings problems
		after := slices.Clone(s.partitions)
		for i, p := range after {
			key := topicIndex{p.Topic, p.Index}
			if !chosen(key) {
				continue
			}
			if len(to) != len(p.Replicas) {
				return nil, fmt.Errorf("%s has %d replica(s), so it needs as many brokers, not %d; klamm topic alter --replication-factor changes their number", key, len(p.Replicas), len(to))
			}
			for _, id := range idsWithout(to, p.Replicas) {
				if !s.isUp(id) {
					return nil, fmt.Errorf("broker %d is down, so it cannot take a replica of %s", id, key)
				}
			}
			if before, now := s.countRacks(p.Replicas), s.countRacks(to); now < before {
				warnings.add(key.String(), fmt.Errorf("its replicas will be in %d rack(s) instead of %d", now, before))
			}
			after[i].Replicas = to
		}
		plan, err := s.newPlan(after, nil, chosen)
		if err == nil {
			plan.Risks = append(plan.Risks, warnings.list()...)
		}
		return plan, err
	})
}

func (l *layout) countRacks(ids []int32) int {
	racks := make(map[string]bool)
	for _, b := range l.brokers {
		if slices.Contains(ids, b.ID) {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}
