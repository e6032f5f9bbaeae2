package api

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// transactionAPIs are served if the broker has transactions.
func (a *Admin) transactionAPIs() []server.API {
	if a.Transactions == nil {
		return nil
	}
	return []server.API{
		server.Serve(kmsg.AddPartitionsToTxn, a.addPartitionsToTxn),
		server.Serve(kmsg.AddOffsetsToTxn, a.addOffsetsToTxn),
		server.Serve(kmsg.EndTxn, a.endTxn),
		server.Serve(kmsg.WriteTxnMarkers, a.writeTxnMarkers),
		server.Serve(kmsg.TxnOffsetCommit, a.txnOffsetCommit),
		server.Serve(kmsg.DescribeTransactions, a.describeTransactions),
		server.Serve(kmsg.ListTransactions, a.listTransactions),
	}
}

// respondLater builds a response on the connection's writer.
func respondLater(respond func(ctx context.Context) kmsg.Response) server.Answer {
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		resp := respond(ctx)
		if err := ctx.Err(); err != nil {
			return server.Answer{Close: fmt.Errorf("wait for a transaction request: %w", err)}
		}
		return server.Answer{Response: resp}
	}}
}

// fencedCode replaces PRODUCER_FENCED for a request that predates it (KIP-588).
func fencedCode(code protocol.Error, known bool) int16 {
	if code == protocol.ErrProducerFenced && !known {
		code = protocol.ErrInvalidProducerEpoch
	}
	return int16(code)
}

func (a *Admin) endTxn(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.EndTxnRequest)
	wait := a.Transactions.End(txnstate.End{
		TransactionalID: body.TransactionalID, Producer: txnstate.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch},
		Commit: body.Commit, EpochBump: body.Version >= 5,
	})
	return respondLater(func(ctx context.Context) kmsg.Response {
		next, err := wait(ctx)
		if txn.CodeOf(err) == protocol.ErrTransactionAbortable && body.Version < 4 {
			err = protocol.ErrUnknownProducerID // after which older producers abort too (KIP-360)
		}
		return &kmsg.EndTxnResponse{
			Version: body.Version, ErrorCode: fencedCode(txn.CodeOf(err), body.Version >= 2), ProducerID: next.ID, ProducerEpoch: next.Epoch,
		}
	})
}

func (a *Admin) addOffsetsToTxn(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AddOffsetsToTxnRequest)
	wait := a.Transactions.Add(ctx, txnstate.Add{
		TransactionalID: body.TransactionalID, Producer: txnstate.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch},
		Partitions: []protocol.TopicPartition{a.Transactions.OffsetsPartition(body.Group)},
	})
	return respondLater(func(ctx context.Context) kmsg.Response {
		return &kmsg.AddOffsetsToTxnResponse{Version: body.Version, ErrorCode: fencedCode(txn.CodeOf(wait(ctx)), body.Version >= 2)}
	})
}
