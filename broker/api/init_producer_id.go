package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// producerIDWait is how long a producer waits for a block of IDs from the controller before
// it gets a retriable error.
const producerIDWait = 5 * time.Second

// initProducerID gives a producer its ID and epoch. Without a transactional ID, every request
// gets a new producer ID.
func (a *Admin) initProducerID(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.InitProducerIDRequest)
	deadline := req.Received.Add(producerIDWait)
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		producer, err := a.initProducer(ctx, body, deadline)
		code := txn.CodeOf(err)
		if code != protocol.None {
			producer = txnstate.NoProducer
		}
		if code == protocol.ErrUnknownServerError {
			a.Log.Error().Err(err).Msg("failed to allocate a producer ID")
		}
		return server.Answer{Response: &kmsg.InitProducerIDResponse{
			Version: body.Version, ErrorCode: fencedCode(code, body.Version >= 4), ProducerID: producer.ID, ProducerEpoch: producer.Epoch,
		}}
	}}
}

func (a *Admin) initProducer(ctx context.Context, body *kmsg.InitProducerIDRequest, deadline time.Time) (txnstate.Producer, error) {
	expected := txnstate.NoProducer
	if body.Version >= 3 {
		expected = txnstate.Producer{ID: body.ProducerID, Epoch: body.ProducerEpoch}
	}
	switch id := body.TransactionalID; {
	case id != nil && *id == "", (expected.ID == -1) != (expected.Epoch == -1):
		return txnstate.NoProducer, protocol.ErrInvalidRequest
	case id != nil && a.Transactions == nil:
		return txnstate.NoProducer, protocol.ErrCoordinatorNotAvailable
	case id != nil:
		return a.Transactions.Init(ctx, txnstate.Init{TransactionalID: *id, TimeoutMs: body.TransactionTimeoutMillis, Expected: expected})
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	id, err := a.ProducerIDs.Next(ctx)
	return txnstate.Producer{ID: id}, err
}
