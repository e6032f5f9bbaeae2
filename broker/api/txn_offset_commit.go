package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// Versions of TxnOffsetCommit.
const (
	txnCommitLoading   = 2 // retries COORDINATOR_LOAD_IN_PROGRESS
	txnCommitAbortable = 4 // knows TRANSACTION_ABORTABLE
	txnCommitEpochBump = 5 // adds the group to the transaction
	txnCommitByID      = 6 // names topics by ID, and knows GROUP_ID_NOT_FOUND
)

// txnOffsetCommit commits the offsets of partitions that exist, as part of a transaction.
func (a *Admin) txnOffsetCommit(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.TxnOffsetCommitRequest)
	img := a.Image()
	resp := &kmsg.TxnOffsetCommitResponse{Version: body.Version, Topics: make([]kmsg.TxnOffsetCommitResponseTopic, len(body.Topics))}
	commit := offsetCommit{event: group.Commit{
		Group: body.Group, Member: body.MemberID, Instance: body.InstanceID, Generation: body.Generation,
		RetentionMs: -1, FromNine: body.Version >= txnCommitByID,
	}}
	for i, t := range body.Topics {
		r := &resp.Topics[i]
		r.Topic, r.TopicID, r.Partitions = t.Topic, t.TopicID, make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		topic, code := findTopic(img, body.Version >= txnCommitByID, t.Topic, t.TopicID)
		commit.reserve(topic, len(t.Partitions))
		for j, p := range t.Partitions {
			r.Partitions[j].Partition, r.Partitions[j].ErrorCode = p.Partition, int16(code)
			commit.add(topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, &r.Partitions[j].ErrorCode)
		}
	}
	if len(commit.codes) == 0 || body.Group == "" {
		commit.setResults(nil, protocol.ErrInvalidGroupID)
		return server.Answer{Response: resp}
	}
	writer := txn.Writer{
		TransactionalID: body.TransactionalID, Producer: txnstate.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch},
		EpochBump: body.Version >= txnCommitEpochBump,
	}
	return respondLater(func(ctx context.Context) kmsg.Response {
		committed, err := a.Transactions.CommitOffsets(ctx, writer, commit.event)
		code := txn.CodeOf(err)
		switch {
		case code == protocol.ErrTransactionAbortable && body.Version < txnCommitAbortable:
			code = protocol.ErrInvalidTxnState
		case code == protocol.ErrCoordinatorLoadInProgress && body.Version < txnCommitLoading:
			code = protocol.ErrCoordinatorNotAvailable
		}
		commit.setResults(committed, code)
		return resp
	})
}
