package access

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

func produce(c *check, req *kmsg.ProduceRequest) verdict {
	if id := req.TransactionID; id != nil && hasTransactionalBatch(req) && !c.Authorize(write, kmsg.ACLResourceTypeTransactionalId, *id) {
		if req.Acks == 0 {
			return verdict{refusal: closeProducer}
		}
		return refuse(req, protocol.ErrTransactionalIDAuthorizationFailed)
	}
	v := perItem(req, &req.Topics, func(r *kmsg.ProduceResponse) *[]kmsg.ProduceResponseTopic { return &r.Topics },
		func(t kmsg.ProduceRequestTopic) protocol.Error {
			code := c.denyTopicRef(write, req.Version >= 13, t.Topic, t.TopicID)
			if code == protocol.ErrUnknownTopicID {
				// The client retries, and the handler does not see this refusal.
				for _, p := range t.Partitions {
					c.conn.NoteRefusedBatch(server.ProducedBatch{TopicID: t.TopicID, Partition: p.Partition, Records: p.Records})
				}
			}
			return code
		})
	if req.Acks == 0 && v.amend != nil {
		v.amend = func(server.Answer) server.Answer { return closeProducer() }
	}
	return v
}

// closeProducer is the only way to report an error to a producer with acks=0.
func closeProducer() server.Answer {
	return server.Answer{Close: fmt.Errorf("produce with acks=0: %w", protocol.ErrTopicAuthorizationFailed)}
}

func hasTransactionalBatch(req *kmsg.ProduceRequest) bool {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if b, _, err := batch.Next(p.Records); err == nil && b.IsTransactional() {
				return true
			}
		}
	}
	return false
}

func initProducerID(c *check, req *kmsg.InitProducerIDRequest) verdict {
	code := protocol.None
	switch {
	case req.TransactionalID != nil:
		code = c.denyTransaction(write, *req.TransactionalID)
	case c.hasCluster(kmsg.ACLOperationIdempotentWrite):
	case !c.guard.cfg.Authorizer.AllowsSome(c.img, c.client, write, kmsg.ACLResourceTypeTopic):
		code = c.deny(kmsg.ACLOperationIdempotentWrite, kmsg.ACLResourceTypeCluster, auth.ClusterName)
	}
	return require(req, code)
}

// fetch leaves a consumer's topics to the handler, because a session has more of them than
// the request names. A follower is refused before it can take a consumer's session slot.
func fetch(c *check, req *kmsg.FetchRequest) verdict {
	replica := req.ReplicaID
	if req.Version >= 15 {
		replica = req.ReplicaState.ID
	}
	switch {
	case replica >= 0 && !c.onCluster(clusterAction):
		resp := failed[*kmsg.FetchResponse](req, protocol.ErrTopicAuthorizationFailed)
		resp.ErrorCode = 0
		if req.SessionEpoch > 0 {
			resp.ErrorCode, resp.Topics = int16(protocol.ErrFetchSessionIDNotFound), nil // a full fetch follows, and gets the errors
		}
		return respond(resp)
	case replica >= 0, replica == protocol.DebuggingReplica && c.hasCluster(clusterAction):
		return verdict{unrestricted: true}
	}
	return verdict{}
}

func fetchMetadataLog(c *check, body kmsg.Request) verdict {
	if c.onCluster(clusterAction) {
		return verdict{}
	}
	resp := failed[*kmsg.FetchResponse](body, protocol.ErrClusterAuthorizationFailed)
	if resp.Version >= 13 {
		resp.Topics = nil
	}
	return respond(resp)
}

// listOffsets admits brokers, which ask as followers, for repairs, and for the lag of groups.
func listOffsets(c *check, req *kmsg.ListOffsetsRequest) verdict {
	if req.ReplicaID == protocol.DebuggingReplica && c.hasCluster(clusterAction) {
		return verdict{}
	}
	for _, t := range req.Topics {
		for i := range t.Partitions {
			t.Partitions[i].UnknownTags = kmsg.Tags{} // a compaction report would start the cleaner
		}
	}
	return perItem(req, &req.Topics, func(r *kmsg.ListOffsetsResponse) *[]kmsg.ListOffsetsResponseTopic { return &r.Topics },
		func(t kmsg.ListOffsetsRequestTopic) protocol.Error {
			if c.allowedAsNode(describe, kmsg.ACLResourceTypeTopic, t.Topic) {
				return protocol.None
			}
			return c.denyTopic(describe, t.Topic)
		})
}

func offsetForLeaderEpoch(c *check, req *kmsg.OffsetForLeaderEpochRequest) verdict {
	if c.hasCluster(clusterAction) {
		return verdict{}
	}
	return perItem(req, &req.Topics, func(r *kmsg.OffsetForLeaderEpochResponse) *[]kmsg.OffsetForLeaderEpochResponseTopic { return &r.Topics },
		func(t kmsg.OffsetForLeaderEpochRequestTopic) protocol.Error { return c.denyTopic(describe, t.Topic) })
}

func deleteRecords(c *check, req *kmsg.DeleteRecordsRequest) verdict {
	return perItem(req, &req.Topics, func(r *kmsg.DeleteRecordsResponse) *[]kmsg.DeleteRecordsResponseTopic { return &r.Topics },
		func(t kmsg.DeleteRecordsRequestTopic) protocol.Error { return c.denyTopic(remove, t.Topic) })
}

func describeProducers(c *check, req *kmsg.DescribeProducersRequest) verdict {
	return perItem(req, &req.Topics, func(r *kmsg.DescribeProducersResponse) *[]kmsg.DescribeProducersResponseTopic { return &r.Topics },
		func(t kmsg.DescribeProducersRequestTopic) protocol.Error { return c.denyTopic(read, t.Topic) })
}
