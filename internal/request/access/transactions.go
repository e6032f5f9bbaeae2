package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func (c *check) denyTransaction(op kmsg.ACLOperation, id string) protocol.Error {
	return c.deny(op, kmsg.ACLResourceTypeTransactionalId, id)
}

// denyOffsets returns the error for a producer that commits a group's offsets.
func (c *check) denyOffsets(id, group string) protocol.Error {
	if code := c.denyTransaction(write, id); code != protocol.None {
		return code
	}
	return c.denyGroup(read, group)
}

// addPartitionsToTxn leaves a producer's topics to the handler, because one denied topic
// changes the result for all. From v4 on the sender is a broker.
func addPartitionsToTxn(c *check, req *kmsg.AddPartitionsToTxnRequest) verdict {
	if req.Version >= 4 {
		return cluster(clusterAction)(c, req)
	}
	return require(req, c.denyTransaction(write, req.TransactionalID))
}

func addOffsetsToTxn(c *check, req *kmsg.AddOffsetsToTxnRequest) verdict {
	return require(req, c.denyOffsets(req.TransactionalID, req.Group))
}

func endTxn(c *check, req *kmsg.EndTxnRequest) verdict {
	return require(req, c.denyTransaction(write, req.TransactionalID))
}

// writeTxnMarkers admits operators as well as brokers.
func writeTxnMarkers(c *check, req kmsg.Request) verdict {
	if c.hasCluster(alter) {
		return verdict{}
	}
	return cluster(clusterAction)(c, req)
}

func txnOffsetCommit(c *check, req *kmsg.TxnOffsetCommitRequest) verdict {
	if code := c.denyOffsets(req.TransactionalID, req.Group); code != protocol.None {
		return refuse(req, code)
	}
	return perItem(req, &req.Topics, func(r *kmsg.TxnOffsetCommitResponse) *[]kmsg.TxnOffsetCommitResponseTopic { return &r.Topics },
		func(t kmsg.TxnOffsetCommitRequestTopic) protocol.Error {
			return c.denyTopicRef(read, req.Version >= 6, t.Topic, t.TopicID)
		})
}

// fromLeader reports whether a broker asks about the open transactions of its partitions.
func (c *check) fromLeader(tags *kmsg.Tags) bool {
	return protocol.HasTransactionTag(tags) && c.hasCluster(clusterAction)
}

func describeTransactions(c *check, req *kmsg.DescribeTransactionsRequest) verdict {
	if c.fromLeader(&req.UnknownTags) {
		return verdict{}
	}
	type state = kmsg.DescribeTransactionsResponseTransactionState
	type topic = kmsg.DescribeTransactionsResponseTransactionStateTopic
	ids := perItem(req, &req.TransactionalIDs, func(r *kmsg.DescribeTransactionsResponse) *[]state { return &r.TransactionStates },
		func(id string) protocol.Error { return c.denyTransaction(describe, id) })
	return ids.after(amend(func(resp *kmsg.DescribeTransactionsResponse) {
		visible := make(map[string][]topic) // repeated IDs share one list
		for i := range resp.TransactionStates {
			s := &resp.TransactionStates[i]
			if _, ok := visible[s.TransactionalID]; !ok {
				visible[s.TransactionalID] = slices.DeleteFunc(s.Topics, func(t topic) bool { return c.hides(t.Topic) })
			}
			s.Topics = visible[s.TransactionalID]
		}
	}))
}

func listTransactions(c *check, req *kmsg.ListTransactionsRequest) verdict {
	if c.fromLeader(&req.UnknownTags) {
		return verdict{}
	}
	return amend(func(resp *kmsg.ListTransactionsResponse) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !c.Allows(describe, kmsg.ACLResourceTypeTransactionalId, s.TransactionalID)
		})
	})
}
