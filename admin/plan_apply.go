package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// PlanFromFile checks a saved plan against the cluster as it is now, and plans what is left of it.
// It changes nothing. It refuses a plan that is stale: one whose partitions have been deleted, created
// again or moved elsewhere since. With allowStale, it moves those that exist, and reports the rest as risks.
func (c *Client) PlanFromFile(ctx context.Context, file *PlanFile, allowStale bool) (*Plan, error) {
	if err := file.check(); err != nil {
		return nil, err
	}
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		plan, err := s.apply(file, allowStale)
		if err != nil {
			return nil, err
		}
		if len(plan.Leaving) > 0 {
			c.addLeavingVoters(ctx, s, plan)
		}
		return plan, c.addMinISRRisks(ctx, plan)
	})
}

func (s *survey) apply(file *PlanFile, allowStale bool) (*Plan, error) {
	if file.ClusterID != "" && s.clusterID != "" && file.ClusterID != s.clusterID {
		return nil, fmt.Errorf("the plan was made for cluster %s, and this is cluster %s; check --bootstrap-server or --profile", file.ClusterID, s.clusterID)
	}
	var stale problems
	var entries []PlannedPartition
	targets := make(map[topicIndex][]int32)
	for _, p := range file.Partitions {
		stale.add(p.key().String(), s.checkCurrent(p))
		if s.replicas(p.key()) != nil {
			entries, targets[p.key()] = append(entries, p), p.Replicas
		}
	}
	leaving := s.stillLeaving(file.Decommission, targets, &stale)
	if reasons := stale.list(); len(reasons) > 0 && !allowStale {
		return nil, fmt.Errorf("the plan does not fit the cluster as it is now:\n  %s\nMake a new plan, or pass --allow-stale to move the partitions that exist all the same",
			strings.Join(reasons, "\n  "))
	}
	dirRisks, err := s.nameDirs(entries)
	if err != nil {
		return nil, err
	}
	plan, err := s.assign(targets, leaving)
	if err != nil {
		return nil, err
	}
	plan.Risks = append(plan.Risks, slices.Concat(stale.list(), dirRisks)...)
	plan.Unchanged = len(entries) - len(plan.File().Partitions)
	return plan, nil
}

// checkCurrent says why a partition is neither as the plan has found it, nor as the plan leaves it.
// The order of the old replicas does not count, because cancelling a reassignment can change it.
func (l *layout) checkCurrent(p PlannedPartition) error {
	now, id := l.replicas(p.key()), l.topicIDs[p.Topic]
	ongoing, moving := l.moving[p.key()]
	switch {
	case now == nil:
		return errors.New("it does not exist")
	case p.TopicID != "" && id != "" && p.TopicID != id:
		return fmt.Errorf("its topic has been created again, and has the ID %s instead of %s", id, p.TopicID)
	case slices.Equal(now, p.Replicas), sameBrokers(now, p.From), sameBrokers(now, p.MovingTo):
		return nil
	case moving:
		return fmt.Errorf("another reassignment is moving it from %v to %v", ongoing.From, now)
	case len(p.From) > 0:
		return fmt.Errorf("it is on brokers %v, and was on %v when the plan was made", now, p.From)
	}
	return nil
}

func sameBrokers(a, b []int32) bool { return len(a) == len(b) && len(idsWithout(a, b)) == 0 }

// stillLeaving returns the brokers that are still in the cluster, and that the targets leave empty.
func (l *layout) stillLeaving(ids []int32, targets map[topicIndex][]int32, stale *problems) (leaving []int32) {
	for _, id := range ids {
		if l.checkKnown([]int32{id}) != nil { // an earlier run has unregistered it
			continue
		}
		var kept []topicIndex
		for _, p := range l.partitions {
			key := topicIndex{p.Topic, p.Index}
			if replicas, planned := targets[key]; slices.Contains(replicas, id) || (!planned && slices.Contains(p.Replicas, id)) {
				kept = append(kept, key)
			}
		}
		if len(kept) > 0 {
			stale.add(fmt.Sprint("broker ", id), fmt.Errorf("it cannot be decommissioned, because it keeps %d replica(s), such as %s", len(kept), kept[0]))
		} else {
			leaving = append(leaving, id)
		}
	}
	return leaving
}
