package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// describeMembers fills in a group's state, assignor and members with the API of its type.
func (c *Client) describeMembers(ctx context.Context, g *Group) error {
	switch g.Type {
	case ClassicGroup:
		return c.describeClassicGroup(ctx, g)
	case ConsumerGroup:
		return c.describeConsumerGroup(ctx, g)
	case ShareGroup:
		return c.describeShareGroup(ctx, g)
	case StreamsGroup:
		return c.describeStreamsGroup(ctx, g)
	}
	return fmt.Errorf("groups of type %q are not supported", g.Type)
}

func (g *Group) addMember(id string, instanceID *string, clientID, host string, assigned kadm.TopicsSet) {
	m := GroupMember{ID: id, InstanceID: text(instanceID), ClientID: clientID, Host: host, Assignment: map[string][]int32{}}
	for _, t := range assigned.Sorted() {
		m.Assignment[t.Topic] = t.Partitions
	}
	g.Members = append(g.Members, m)
}

func (c *Client) describeClassicGroup(ctx context.Context, g *Group) error {
	all, err := c.adm.DescribeGroups(ctx, g.ID)
	d := all[g.ID]
	if err := cmp.Or(err, d.Err); err != nil {
		return err
	}
	g.State, g.Assignor = d.State, d.Protocol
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

func (c *Client) describeConsumerGroup(ctx context.Context, g *Group) error {
	all, err := c.adm.DescribeConsumerGroups(ctx, g.ID)
	d := all[g.ID]
	if err := cmp.Or(err, d.Err); err != nil {
		return err
	}
	g.State, g.Assignor = d.State, d.AssignorName
	for _, m := range d.Members {
		g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, m.Assignment)
	}
	return nil
}

func (c *Client) describeShareGroup(ctx context.Context, g *Group) error {
	all, err := c.adm.DescribeShareGroups(ctx, g.ID)
	d := all[g.ID]
	if err := cmp.Or(err, d.Err); err != nil {
		return err
	}
	g.State, g.Assignor = d.GroupState, d.Assignor
	for _, m := range d.Members {
		g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost, m.Assignment)
	}
	return nil
}

// describeStreamsGroup lists the input partitions of each member's active tasks. franz-go
// does not route this API to the coordinator.
func (c *Client) describeStreamsGroup(ctx context.Context, g *Group) error {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.ID}}
	resp, err := req.RequestWith(ctx, c.kgo.Broker(int(g.Coordinator)))
	if err != nil {
		return err
	}
	if len(resp.Groups) != 1 {
		return errors.New("the StreamsGroupDescribe response does not have exactly one group")
	}
	d := resp.Groups[0]
	if err := refusal(protocol.Error(d.ErrorCode), d.ErrorMessage); err != nil {
		return err
	}
	g.State, g.Assignor = d.State, text(d.AssignorName)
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
