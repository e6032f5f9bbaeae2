package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// CancelPlan is a set of reassignments to cancel.
type CancelPlan struct {
	Partitions []Cancellation `json:"partitions"`
	// Refused says which reassignments must go on, and why.
	Refused []string `json:"refused"`
	// Remaining counts the reassignments that go on, other than the balancer's. The throttles are removed if it is 0.
	Remaining int      `json:"remaining"`
	Warnings  []string `json:"warnings"`
}

// Cancellation is the end of one reassignment. The partition returns to Replicas, of which ISR
// are in sync, and the brokers in Dropped delete what they have copied.
type Cancellation struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Target    []int32 `json:"target"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Dropped   []int32 `json:"dropped"`
}

func (c Cancellation) key() topicIndex { return topicIndex{c.Topic, c.Partition} }

// cancellationOf refuses to drop the last in-sync replicas. A controller would do that if the
// topic allows unclean elections.
func cancellationOf(m Reassignment, isr []int32) (Cancellation, error) {
	c := Cancellation{Topic: m.Topic, Partition: m.Partition, Target: m.To, Replicas: m.From, Dropped: idsWithout(m.To, m.From)}
	if c.ISR = idsWithout(m.From, idsWithout(m.From, isr)); len(c.ISR) == 0 {
		return c, fmt.Errorf("%s would return to brokers %v, none of which is in sync, and could lose records; bring one of them back first, or let the reassignment complete", m.key, m.From)
	}
	return c, nil
}

// PlanCancel plans to cancel the reassignments of the given topics, which map to their
// partitions or to nil for all. Without topics it covers all reassignments. It changes nothing.
func (c *Client) PlanCancel(ctx context.Context, topics map[string][]int32) (*CancelPlan, error) {
	return call(ctx, c, func(ctx context.Context) (*CancelPlan, error) {
		l, err := c.stableLayout(ctx)
		if err != nil {
			return nil, err
		}
		if err := l.checkMoving(topics); err != nil {
			return nil, err
		}
		plan := &CancelPlan{Partitions: []Cancellation{}, Refused: []string{}, Warnings: []string{}}
		var affected []topicMetadata
		for _, p := range l.partitions {
			key := topicIndex{p.Topic, p.Index}
			m, moving := l.moving[key]
			if !moving || !selects(topics, key) {
				continue
			}
			cancellation, err := cancellationOf(m, l.isr[key])
			if err != nil {
				plan.Refused = append(plan.Refused, err.Error())
				continue
			}
			if n := len(affected); n == 0 || text(affected[n-1].Topic) != p.Topic {
				affected = append(affected, topicMetadata{Topic: &p.Topic})
			}
			plan.Partitions = append(plan.Partitions, cancellation)
		}
		for key := range l.moving {
			if l.replicas(key) == nil && len(topics) == 0 {
				plan.Refused = append(plan.Refused, fmt.Sprintf("%s cannot be checked; that needs Describe on its topic", key))
			}
		}
		for _, m := range l.moving {
			plan.Remaining += boolInt(m.needsThrottle())
		}
		for _, p := range plan.Partitions {
			plan.Remaining -= boolInt(l.moving[p.key()].needsThrottle())
		}
		var warnings problems
		required, err := minInSyncReplicas(ctx, &configReader{c: c}, affected)
		warnings.add("min.insync.replicas was not checked", err)
		for _, p := range plan.Partitions {
			if need := min(required[p.Topic], len(p.Replicas)); len(p.ISR) < need {
				warnings.add(p.key().String(), fmt.Errorf("%d replica(s) will be in sync, and acks=all needs %d", len(p.ISR), need))
			}
		}
		plan.Warnings = warnings.list()
		return plan, nil
	})
}

// checkMoving refuses a name that selects no reassignment, which is probably a mistake.
func (l *layout) checkMoving(topics map[string][]int32) error {
	moving := make(map[string]bool)
	for key := range l.moving {
		moving[key.topic] = l.replicas(key) != nil
	}
	for topic, partitions := range topics {
		if !moving[topic] {
			return fmt.Errorf("topic %q has no reassignment in progress; klamm partition reassign status lists them", topic)
		}
		for _, index := range partitions {
			if _, ok := l.moving[topicIndex{topic, index}]; !ok {
				return fmt.Errorf("%s has no reassignment in progress; klamm partition reassign status lists them", topicIndex{topic, index})
			}
		}
	}
	return nil
}

// CancelReassignments carries out a plan, unless one of its partitions has changed since. If no
// reassignment is left, it removes all replication throttles, and reports that.
func (c *Client) CancelReassignments(ctx context.Context, plan *CancelPlan) (throttlesRemoved bool, _ error) {
	return call(ctx, c, func(ctx context.Context) (bool, error) {
		l, err := c.stableLayout(ctx)
		if err != nil {
			return false, err
		}
		var req kadm.AlterPartitionAssignmentsReq
		for _, p := range plan.Partitions {
			m, ok := l.moving[p.key()]
			if !ok || !slices.Equal(m.To, p.Target) {
				return false, fmt.Errorf("the reassignment of %s has ended or changed after the plan was made, so nothing was cancelled; run the command again", p.key())
			}
			if _, err := cancellationOf(m, l.isr[p.key()]); err != nil {
				return false, err
			}
			req.CancelAssign(p.Topic, p.Partition)
		}
		err = c.alterAssignments(ctx, req)
		left, listErr := listReassignments(ctx, c.kgo)
		if err = cmp.Or(err, listErr); err != nil || slices.ContainsFunc(left, Reassignment.needsThrottle) {
			return false, err
		}
		if err := c.removeThrottle(ctx, l); err != nil {
			return false, fmt.Errorf("the reassignments are cancelled, but their throttles remain: %w", err)
		}
		return true, nil
	})
}
