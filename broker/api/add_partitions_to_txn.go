package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// addPartitionsToTxn serves producers up to v3, and from v4 on partition leaders, which batch
// their producers' transactions.
func (a *Admin) addPartitionsToTxn(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AddPartitionsToTxnRequest)
	if body.Version < 4 {
		return a.addPartitionsForProducer(ctx, req, body)
	}
	partitions := make([][]protocol.TopicPartition, len(body.Transactions))
	waits := make([]func(context.Context) []protocol.Error, len(body.Transactions))
	for i, t := range body.Transactions {
		for _, topic := range t.Topics {
			partitions[i] = txnstate.AppendPartitions(partitions[i], topic.Topic, topic.Partitions)
		}
		partitions[i] = txnstate.SortedSet(partitions[i])
		waits[i] = a.Transactions.AddPartitions(ctx, txnstate.Add{
			TransactionalID: t.TransactionalID, Producer: txnstate.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch},
			Partitions: partitions[i], EpochBump: true,
		}, t.VerifyOnly)
	}
	return respondLater(func(ctx context.Context) kmsg.Response {
		resp := &kmsg.AddPartitionsToTxnResponse{Version: body.Version}
		for i, t := range body.Transactions {
			result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
			codes := waits[i](ctx)
			for name, ids := range protocol.ByTopic(partitions[i]) {
				topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: name}
				for j, id := range ids {
					topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: id, ErrorCode: int16(codes[j])})
				}
				result.Topics, codes = append(result.Topics, topic), codes[len(ids):]
			}
			resp.Transactions = append(resp.Transactions, result)
		}
		return resp
	})
}

func (a *Admin) addPartitionsForProducer(ctx context.Context, req *server.Request, body *kmsg.AddPartitionsToTxnRequest) server.Answer {
	var partitions []protocol.TopicPartition
	for _, topic := range body.Topics {
		partitions = txnstate.AppendPartitions(partitions, topic.Topic, topic.Partitions)
	}
	partitions = txnstate.SortedSet(partitions)
	respond := func(codes []protocol.Error) kmsg.Response {
		resp := &kmsg.AddPartitionsToTxnResponse{Version: body.Version}
		for name, ids := range protocol.ByTopic(partitions) {
			topic := kmsg.AddPartitionsToTxnResponseTopic{Topic: name}
			for j, id := range ids {
				topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: id, ErrorCode: fencedCode(codes[j], body.Version >= 2)})
			}
			resp.Topics, codes = append(resp.Topics, topic), codes[len(ids):]
		}
		return resp
	}
	if codes := a.denyPartitions(req, partitions); codes != nil {
		return server.Answer{Response: respond(codes)}
	}
	wait := a.Transactions.AddPartitions(ctx, txnstate.Add{
		TransactionalID: body.TransactionalID, Producer: txnstate.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}, Partitions: partitions,
	}, false)
	return respondLater(func(ctx context.Context) kmsg.Response { return respond(wait(ctx)) })
}

// denyPartitions returns nil if the producer may write to all partitions, and otherwise a
// code for each. No producer may write to an internal topic.
func (a *Admin) denyPartitions(req *server.Request, partitions []protocol.TopicPartition) []protocol.Error {
	var codes []protocol.Error
	img := a.Image()
	for name, ids := range protocol.ByTopic(partitions) {
		allowed := !protocol.IsInternalTopic(name) && req.Authorize(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, name)
		for _, id := range ids {
			code := protocol.ErrOperationNotAttempted
			if !allowed {
				code = protocol.ErrTopicAuthorizationFailed
			} else if _, ok := img.Partition(protocol.TopicPartition{Topic: name, Partition: id}); !ok {
				code = protocol.ErrUnknownTopicOrPartition
			}
			codes = append(codes, code)
		}
	}
	if !slices.Contains(codes, protocol.ErrTopicAuthorizationFailed) {
		return nil
	}
	return codes
}
