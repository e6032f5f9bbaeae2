package audit

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// removedByAdmin is the default reason of Kafka's admin client in a LeaveGroup request.
const removedByAdmin = "member was removed by an admin"

func (c *change) describeGroups(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.DeleteGroupsRequest:
		for _, group := range req.Groups {
			c.resources.add("%s", group)
		}
	case *kmsg.OffsetDeleteRequest:
		for _, t := range req.Topics {
			c.resources.add("%s: %s", req.Group, t.Topic)
			for _, p := range t.Partitions {
				c.details.add("%s-%d", t.Topic, p.Partition)
			}
		}
	case *kmsg.OffsetCommitRequest:
		// Members and mirrors commit all the time.
		if req.Generation < 0 && !wire.Mirror.In(&req.UnknownTags) {
			c.describeReset(req)
		}
	case *kmsg.LeaveGroupRequest:
		c.needsOnlyRead = true
		for _, m := range req.Members {
			// A member that leaves by itself sends its member ID.
			if (m.MemberID == "" && m.InstanceID != nil) || textOr(m.Reason, "") == removedByAdmin {
				c.resources.add("%s: member %s", req.Group, textOr(m.InstanceID, m.MemberID))
			}
		}
	case *kmsg.AlterShareGroupOffsetsRequest:
		c.needsOnlyRead = true
		for _, t := range req.Topics {
			c.resources.add("%s: %s", req.GroupID, t.Topic)
			for _, p := range t.Partitions {
				c.details.add("%s-%d to %d", t.Topic, p.Partition, p.StartOffset)
			}
		}
	case *kmsg.DeleteShareGroupOffsetsRequest:
		for _, t := range req.Topics {
			c.resources.add("%s: %s", req.GroupID, t.Topic)
		}
	}
}

func (c *change) describeReset(req *kmsg.OffsetCommitRequest) {
	c.mayBeRoutine = true
	for _, t := range req.Topics {
		topic := t.Topic
		if topic == "" {
			topic = c.topicName(t.TopicID)
		}
		c.resources.add("%s: %s", req.Group, topic)
		for _, p := range t.Partitions {
			c.details.add("%s-%d to %d", topic, p.Partition, p.Offset)
		}
	}
}

func (c *change) describeTransactions(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.InitProducerIDRequest:
		if req.TransactionalID == nil || req.ProducerID >= 0 {
			return
		}
		// A tool aborts a transaction as a restarted producer does. This code says that one was open.
		c.mayBeRoutine = true
		c.onResponse = func(resp kmsg.Response) {
			if protocol.Error(wire.FirstErrorCode(resp)) == protocol.ErrConcurrentTransactions {
				c.resources.add("abort the transaction of %s", *req.TransactionalID)
			}
		}
	case *kmsg.WriteTxnMarkersRequest:
		c.describeMarkers(req)
	}
}

// describeMarkers leaves out the markers that only a coordinator sends, if the client may be one.
func (c *change) describeMarkers(req *kmsg.WriteTxnMarkersRequest) {
	c.mayBeRoutine = calls.IsFromNode(c.request)
	for _, m := range req.Markers {
		if c.mayBeRoutine && (m.Committed || wire.Marker.In(&req.UnknownTags)) {
			continue
		}
		action := "abort"
		if m.Committed {
			action = "commit"
		}
		for _, t := range m.Topics {
			for _, partition := range t.Partitions {
				c.resources.add("%s-%d %s the transaction of producer %d", t.Topic, partition, action, m.ProducerID)
			}
		}
	}
}
