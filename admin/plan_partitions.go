package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balance"
)

// PlanReplicationFactor plans to add or remove replicas until each partition of a topic has
// factor of them. New replicas go to the racks that have the fewest, and replicas that are
// out of sync are removed first. It changes nothing.
func (c *Client) PlanReplicationFactor(ctx context.Context, topic string, factor int) (*Plan, error) {
	if factor < 1 {
		return nil, fmt.Errorf("a replication factor must be at least 1, not %d", factor)
	}
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		if _, err := c.topic(ctx, topic); err != nil {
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
		if err := c.checkReplicaPolicy(ctx, plan); err != nil {
			return nil, err
		}
		return plan, c.addMinISRRisks(ctx, plan)
	})
}

// addMinISRRisks warns of each topic whose new number of replicas does not exceed min.insync.replicas.
func (c *Client) addMinISRRisks(ctx context.Context, plan *Plan) error {
	factors := make(map[string]int) // the lowest of the resized partitions
	for _, m := range plan.Moves {
		if len(m.To) != len(m.From) {
			factors[m.Topic] = min(len(m.To), cmp.Or(factors[m.Topic], len(m.To)))
		}
	}
	var topics []topicMetadata
	for _, name := range slices.Sorted(maps.Keys(factors)) {
		topics = append(topics, topicMetadata{Topic: &name})
	}
	required, err := minInSyncReplicas(ctx, &configReader{c: c}, topics)
	var risks problems
	for _, t := range topics {
		risks.add(fmt.Sprintf("topic %q", *t.Topic), checkMinISR(required[*t.Topic], factors[*t.Topic]))
	}
	plan.Risks = append(plan.Risks, risks.list()...)
	return err
}

// checkMinISR says why a topic's min.insync.replicas does not suit its replication factor.
func checkMinISR(minISR, factor int) error {
	switch {
	case minISR > factor && factor == 1:
		return fmt.Errorf("min.insync.replicas is %d, but acks=all will wait for only 1 replica(s)", minISR)
	case minISR > factor:
		return fmt.Errorf("min.insync.replicas is %d, but acks=all will wait for only %d replica(s), and will fail while any replica is down", minISR, factor)
	case minISR == factor && factor > 1:
		return fmt.Errorf("the replication factor is %d, and min.insync.replicas is %[1]d too, so acks=all will fail while any replica is down", minISR)
	}
	return nil
}

// PlanMove plans to move some partitions of a topic, or all for nil, to the given brokers. The
// first is the preferred leader. It refuses to change the replication factor, and changes nothing.
func (c *Client) PlanMove(ctx context.Context, topic string, partitions, to []int32) (*Plan, error) {
	if err := checkPlacement(to, nil); err != nil {
		return nil, err
	}
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		if _, err := c.selectedTopic(ctx, topic, partitions); err != nil {
			return nil, err
		}
		if err := s.checkKnown(to); err != nil {
			return nil, err
		}
		targets := make(map[topicIndex][]int32)
		for _, p := range s.partitions {
			key := topicIndex{p.Topic, p.Index}
			if key.topic != topic || (len(partitions) > 0 && !slices.Contains(partitions, key.partition)) {
				continue
			}
			if len(to) != len(p.Replicas) {
				return nil, fmt.Errorf("%s has %d replica(s), so it needs as many brokers, not %d; klamm topic alter --replication-factor changes their number", key, len(p.Replicas), len(to))
			}
			targets[key] = to
		}
		return s.assign(targets, nil)
	})
}

// assign plans to give partitions the replicas that an operator has chosen.
func (s *survey) assign(targets map[topicIndex][]int32, leaving []int32) (*Plan, error) {
	var warnings problems
	after, hosts := slices.Clone(s.partitions), s.hosts()
	for i, p := range after {
		key := topicIndex{p.Topic, p.Index}
		to, chosen := targets[key]
		if !chosen {
			continue
		}
		for _, id := range idsWithout(to, p.Replicas) {
			if !slices.ContainsFunc(hosts, func(b Broker) bool { return b.ID == id }) {
				return nil, fmt.Errorf("%s: %w", key, errNoBroker(id))
			}
			if !s.isUp(id) {
				return nil, fmt.Errorf("broker %d is down, so it cannot take a replica of %s", id, key)
			}
		}
		if err := s.checkShrink(key, p.Replicas, to); err != nil {
			return nil, err
		}
		if len(to) != len(p.Replicas) {
			warnings.add(key.String(), fmt.Errorf("it will have %d replica(s) instead of %d", len(to), len(p.Replicas)))
		}
		if before, now := s.countRacks(p.Replicas), s.countRacks(to); now < min(before, len(to)) {
			warnings.add(key.String(), fmt.Errorf("its replicas will be in %d rack(s) instead of %d", now, before))
		}
		after[i].Replicas = to
	}
	plan, err := s.newPlan(after, leaving, func(key topicIndex) bool { return targets[key] != nil })
	if err == nil {
		plan.Risks = append(plan.Risks, warnings.list()...)
	}
	return plan, err
}

// checkShrink refuses to start a reassignment that lowers the number of replicas and keeps one that
// is down. The controller completes it only once all remaining replicas are in sync.
func (l *layout) checkShrink(key topicIndex, now, to []int32) error {
	from := now
	if ongoing, moving := l.moving[key]; moving {
		from = ongoing.From
	}
	i := slices.IndexFunc(to, func(id int32) bool { return !l.isUp(id) })
	if i < 0 || len(to) >= len(from) || slices.Equal(to, now) {
		return nil
	}
	return fmt.Errorf("broker %d is down, so %s cannot go from brokers %v to %v; start that broker, or make a plan that keeps only running ones", to[i], key, from, to)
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
