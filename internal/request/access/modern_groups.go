package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
)

// asSubscriber is the verdict on a heartbeat. Its sender must be allowed to describe the topics
// that it names; the coordinator checks those that a pattern matches.
func (c *check) asSubscriber(req kmsg.Request, group string, topics []string) verdict {
	code := c.denyGroup(read, group)
	for i := 0; i < len(topics) && code == protocol.None; i++ {
		code = c.denyTopic(describe, topics[i])
	}
	return require(req, code)
}

func consumerHeartbeat(c *check, req *kmsg.ConsumerGroupHeartbeatRequest) verdict {
	return c.asSubscriber(req, req.Group, req.SubscribedTopicNames)
}

func shareHeartbeat(c *check, req *kmsg.ShareGroupHeartbeatRequest) verdict {
	return c.asSubscriber(req, req.GroupID, req.SubscribedTopicNames)
}

func streamsHeartbeat(c *check, req *kmsg.StreamsGroupHeartbeatRequest) verdict {
	var topics []string
	if req.Topology != nil {
		for _, s := range req.Topology.Subtopologies {
			topics = appendInternal(append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...), s.RepartitionSourceTopics, s.StateChangelogTopics)
		}
	}
	return c.asSubscriber(req, req.Group, topics)
}

func appendInternal(names []string, lists ...[]kmsg.TopicInfo) []string {
	for _, topic := range slices.Concat(lists...) {
		names = append(names, topic.Topic)
	}
	return names
}

// describeModern is the verdict on a description of groups. A group with a topic that the client
// may not describe is replaced by an error. inspect returns a group's name and its topics.
func describeModern[R kmsg.Response, G any](c *check, req kmsg.Request, names *[]string, list func(R) *[]G,
	failed func(string, int16, *string) G, inspect func(*G) (string, []string),
) verdict {
	return perItem(req, names, list, func(group string) protocol.Error { return c.denyGroup(describe, group) }).after(amend(func(resp R) {
		groups := *list(resp)
		for i := range groups {
			if name, topics := inspect(&groups[i]); slices.ContainsFunc(topics, c.hides) {
				groups[i] = failed(name, int16(protocol.ErrTopicAuthorizationFailed), new("The group uses topics that the client may not describe."))
			}
		}
	}))
}

func describeConsumerGroups(c *check, req *kmsg.ConsumerGroupDescribeRequest) verdict {
	return describeModern(c, req, &req.Groups,
		func(r *kmsg.ConsumerGroupDescribeResponse) *[]kmsg.ConsumerGroupDescribeResponseGroup {
			return &r.Groups
		}, refusal.ConsumerGroup,
		func(g *kmsg.ConsumerGroupDescribeResponseGroup) (_ string, topics []string) {
			for _, m := range g.Members {
				for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
					topics = append(topics, t.Topic)
				}
			}
			return g.Group, topics
		})
}

func describeShareGroups(c *check, req *kmsg.ShareGroupDescribeRequest) verdict {
	return describeModern(c, req, &req.GroupIDs,
		func(r *kmsg.ShareGroupDescribeResponse) *[]kmsg.ShareGroupDescribeResponseGroup { return &r.Groups }, refusal.ShareGroup,
		func(g *kmsg.ShareGroupDescribeResponseGroup) (_ string, topics []string) {
			for _, m := range g.Members {
				for _, t := range m.Assignment.TopicPartitions {
					topics = append(topics, t.Topic)
				}
			}
			return g.GroupID, topics
		})
}

func describeStreamsGroups(c *check, req *kmsg.StreamsGroupDescribeRequest) verdict {
	return describeModern(c, req, &req.Groups,
		func(r *kmsg.StreamsGroupDescribeResponse) *[]kmsg.StreamsGroupDescribeResponseGroup { return &r.Groups }, refusal.StreamsGroup,
		func(g *kmsg.StreamsGroupDescribeResponseGroup) (_ string, topics []string) {
			if g.Topology != nil {
				for _, s := range g.Topology.Subtopologies {
					topics = appendInternal(append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...), s.RepartitionSourceTopics, s.StateChangelogTopics)
				}
			}
			return g.Group, topics
		})
}
