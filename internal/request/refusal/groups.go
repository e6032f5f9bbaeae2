package refusal

import "github.com/twmb/franz-go/pkg/kmsg"

// fillGroups is for the APIs of the group coordinator.
func (e cause) fillGroups(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		resp.NodeID, resp.Port = -1, -1
		resp.Coordinators = each(req.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, func(key string) kmsg.FindCoordinatorResponseCoordinator {
			return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.JoinGroupResponse:
		if resp.Version < 7 {
			resp.Protocol = new("") // not nullable yet
		}
	case *kmsg.DescribeGroupsResponse:
		resp.Groups = each(req.(*kmsg.DescribeGroupsRequest).Groups, func(name string) kmsg.DescribeGroupsResponseGroup {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode, g.ErrorMessage = name, e.code, e.message
			return g
		})
	case *kmsg.ConsumerGroupDescribeResponse:
		resp.Groups = eachGroup(e, req.(*kmsg.ConsumerGroupDescribeRequest).Groups, ConsumerGroup)
	case *kmsg.ShareGroupDescribeResponse:
		resp.Groups = eachGroup(e, req.(*kmsg.ShareGroupDescribeRequest).GroupIDs, ShareGroup)
	case *kmsg.StreamsGroupDescribeResponse:
		resp.Groups = eachGroup(e, req.(*kmsg.StreamsGroupDescribeRequest).Groups, StreamsGroup)
	case *kmsg.StreamsGroupHeartbeatResponse:
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	case *kmsg.DeleteGroupsResponse:
		resp.Groups = each(req.(*kmsg.DeleteGroupsRequest).Groups, func(name string) kmsg.DeleteGroupsResponseGroup {
			return kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.OffsetCommitResponse:
		resp.Topics = each(req.(*kmsg.OffsetCommitRequest).Topics, e.commitTopic)
	case *kmsg.OffsetFetchResponse:
		req := req.(*kmsg.OffsetFetchRequest)
		if resp.Version < 2 { // which has no top-level error
			resp.Topics = each(req.Topics, func(t kmsg.OffsetFetchRequestTopic) kmsg.OffsetFetchResponseTopic { return OffsetFetchTopic(t, e.code) })
		}
		resp.Groups = each(req.Groups, func(g kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
			return kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: e.code}
		})
	}
}

func eachGroup[G any](e cause, names []string, failed func(string, int16, *string) G) []G {
	return each(names, func(name string) G { return failed(name, e.code, e.message) })
}

// ConsumerGroup fails one group of a ConsumerGroupDescribe.
func ConsumerGroup(name string, code int16, message *string) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group, g.ErrorCode, g.ErrorMessage = name, code, message
	return g
}

// ShareGroup fails one group of a ShareGroupDescribe.
func ShareGroup(name string, code int16, message *string) kmsg.ShareGroupDescribeResponseGroup {
	g := kmsg.NewShareGroupDescribeResponseGroup()
	g.GroupID, g.ErrorCode, g.ErrorMessage = name, code, message
	return g
}

// StreamsGroup fails one group of a StreamsGroupDescribe.
func StreamsGroup(name string, code int16, message *string) kmsg.StreamsGroupDescribeResponseGroup {
	g := kmsg.NewStreamsGroupDescribeResponseGroup()
	g.Group, g.ErrorCode, g.ErrorMessage = name, code, message
	return g
}

func (e cause) commitTopic(t kmsg.OffsetCommitRequestTopic) kmsg.OffsetCommitResponseTopic {
	out := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, in := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: in.Partition, ErrorCode: e.code})
	}
	return out
}

// OffsetFetchTopic fails one topic of an OffsetFetch before version 8.
func OffsetFetchTopic(t kmsg.OffsetFetchRequestTopic, code int16) kmsg.OffsetFetchResponseTopic {
	return kmsg.OffsetFetchResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions, func(partition int32) kmsg.OffsetFetchResponseTopicPartition {
		return kmsg.OffsetFetchResponseTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code}
	})}
}

// OffsetFetchGroupTopic fails one topic of an OffsetFetch from version 8 on.
func OffsetFetchGroupTopic(t kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	return kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions, func(partition int32) kmsg.OffsetFetchResponseGroupTopicPartition {
		return kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code}
	})}
}

// OffsetDeleteTopic fails one topic of an OffsetDelete.
func OffsetDeleteTopic(t kmsg.OffsetDeleteRequestTopic, code int16) kmsg.OffsetDeleteResponseTopic {
	return kmsg.OffsetDeleteResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions, func(p kmsg.OffsetDeleteRequestTopicPartition) kmsg.OffsetDeleteResponseTopicPartition {
		return kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code}
	})}
}
