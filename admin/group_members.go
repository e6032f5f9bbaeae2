package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// describeMembers fills in the state, assignor and members of some groups, with one request. They must have
// the same type and coordinator. It returns the error of each group.
func (c *Client) describeMembers(ctx context.Context, groups ...*Group) []error {
	ids := make([]string, len(groups))
	for i, g := range groups {
		ids[i] = g.ID
	}
	fill, err := c.requestMembers(ctx, groups[0].GroupSummary, ids)
	errs := make([]error, len(groups))
	for i, g := range groups {
		errs[i] = err
		if err == nil {
			errs[i] = fill(g)
		}
	}
	return errs
}

// requestMembers uses the API of the first group's type, and returns the function that applies the response to a group.
func (c *Client) requestMembers(ctx context.Context, first GroupSummary, ids []string) (fill func(*Group) error, _ error) {
	switch first.Type {
	case ClassicGroup:
		all, err := c.adm.DescribeGroups(ctx, ids...)
		return func(g *Group) error { return g.fillClassic(all[g.ID]) }, err
	case ConsumerGroup:
		all, err := c.adm.DescribeConsumerGroups(ctx, ids...)
		return func(g *Group) error { return g.fillConsumer(all[g.ID]) }, err
	case ShareGroup:
		all, err := c.adm.DescribeShareGroups(ctx, ids...)
		return func(g *Group) error { return g.fillShare(all[g.ID]) }, err
	case StreamsGroup: // franz-go does not route this API to the coordinator
		req := &kmsg.StreamsGroupDescribeRequest{Groups: ids, IncludeAuthorizedOperations: true}
		resp, err := req.RequestWith(ctx, c.neededBroker(first.Coordinator))
		if err != nil {
			return nil, fmt.Errorf("StreamsGroupDescribe to broker %d: %w", first.Coordinator, err)
		}
		return func(g *Group) error { return g.fillStreams(resp.Groups) }, nil
	}
	return nil, fmt.Errorf("groups of type %q are not supported", first.Type)
}

func (g *Group) addMember(id string, instanceID *string, clientID, host string, assigned kadm.TopicsSet) {
	m := GroupMember{ID: id, InstanceID: text(instanceID), ClientID: clientID, Host: host, Assignment: map[string][]int32{}}
	for _, t := range assigned.Sorted() {
		m.Assignment[t.Topic] = t.Partitions
	}
	g.Members = append(g.Members, m)
}

func (g *Group) fillClassic(d kadm.DescribedGroup) error {
	if d.Err != nil {
		return convert(d.Err, d.ErrMessage)
	}
	g.State, g.Assignor, g.authorized = d.State, d.Protocol, d.AuthorizedOperations
	for _, m := range d.Members {
		var assigned kadm.TopicsSet
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				assigned.Add(t.Topic, t.Partitions...)
			}
		}
		g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
	}
	return nil
}

func (g *Group) fillConsumer(d kadm.DescribedConsumerGroup) error {
	if d.Err != nil {
		return d.Err
	}
	g.State, g.Assignor, g.authorized = d.State, d.AssignorName, d.AuthorizedOperations
	for _, m := range d.Members {
		g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, m.Assignment)
	}
	return nil
}

func (g *Group) fillShare(d kadm.DescribedShareGroup) error {
	if d.Err != nil {
		return d.Err
	}
	g.State, g.Assignor, g.authorized = d.GroupState, d.Assignor, d.AuthorizedOperations
	for _, m := range d.Members {
		g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost, m.Assignment)
	}
	return nil
}

// fillStreams lists the input partitions of each member's active tasks.
func (g *Group) fillStreams(all []kmsg.StreamsGroupDescribeResponseGroup) error {
	i := slices.IndexFunc(all, func(d kmsg.StreamsGroupDescribeResponseGroup) bool { return d.Group == g.ID })
	if i < 0 {
		return errors.New("the StreamsGroupDescribe response lacks the group")
	}
	d := all[i]
	if err := refusal(protocol.Error(d.ErrorCode), d.ErrorMessage); err != nil {
		return err
	}
	g.State, g.Assignor = d.State, text(d.AssignorName)
	g.authorized = kadm.DecodeACLOperations(d.AuthorizedOperations)
	inputs := make(map[string][]string)
	if d.Topology != nil {
		for _, s := range d.Topology.Subtopologies {
			inputs[s.SubtopologyID] = s.SourceTopics
			for _, t := range s.RepartitionSourceTopics {
				inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], t.Topic)
			}
		}
	}
	for _, m := range d.Members {
		var assigned kadm.TopicsSet
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				assigned.Add(topic, tasks.Partitions...)
			}
		}
		g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
	}
	return nil
}
