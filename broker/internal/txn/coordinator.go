package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// producerIDWait is how long a request waits for producer IDs from the controller.
const producerIDWait = 5 * time.Second

// submit hands an event to the shard of a transactional ID.
func (s *Service) submit(id string, event any) *coordinator.Call {
	return s.shards.Submit(s.partitionOf(protocol.TransactionStateTopic, id), event)
}

// Pending waits for the result of a request that has been handed to its shard. It is called
// once, and returns NoProducer with an error.
type Pending func(ctx context.Context) (txnstate.Producer, error)

// decideProducer submits an event that may need a new producer ID, and repeats it once one
// is available.
func (s *Service) decideProducer(id string, event any) Pending {
	call := s.submit(id, event)
	return func(ctx context.Context) (txnstate.Producer, error) {
		answer, err := call.Wait(ctx)
		if errors.Is(err, txnstate.ErrNoProducerID) {
			waiting, cancel := context.WithTimeout(ctx, producerIDWait)
			defer cancel()
			if s.cfg.ProducerIDs.Wait(waiting) == nil {
				answer, err = s.submit(id, event).Wait(ctx)
			}
		}
		if err != nil {
			return txnstate.NoProducer, err
		}
		return answer.(txnstate.Producer), nil
	}
}

// Init starts a new epoch of a transactional ID.
func (s *Service) Init(ctx context.Context, e txnstate.Init) (txnstate.Producer, error) {
	if e.TimeoutMs <= 0 || int64(e.TimeoutMs) > s.cfg.MaxTimeout.Milliseconds() {
		return txnstate.NoProducer, protocol.ErrInvalidTransactionTimeout
	}
	if err := s.Available(ctx); err != nil {
		return txnstate.NoProducer, err
	}
	e.Attempt = s.attempts.Add(1)
	producer, err := s.decideProducer(e.TransactionalID, e)(ctx)
	if err != nil {
		s.submit(e.TransactionalID, txnstate.InitFailed{TransactionalID: e.TransactionalID, Attempt: e.Attempt})
	}
	return producer, err
}

// End commits or aborts a transaction.
func (s *Service) End(e txnstate.End) Pending {
	if e.TransactionalID == "" {
		return func(context.Context) (txnstate.Producer, error) {
			return txnstate.NoProducer, protocol.ErrInvalidRequest
		}
	}
	return s.decideProducer(e.TransactionalID, e)
}

// Add adds partitions to a transaction. They need not exist.
func (s *Service) Add(ctx context.Context, e txnstate.Add) func(context.Context) error {
	err := s.Available(ctx)
	if e.TransactionalID == "" {
		err = protocol.ErrInvalidRequest
	}
	if err != nil {
		return func(context.Context) error { return err }
	}
	// In the old protocol, the Add of a later transaction looks like a retry to stale state.
	event := proof.Event{Event: e, Level: proof.Fresh}
	if e.EpochBump {
		event.Level = proof.Recent
	}
	call := s.submit(e.TransactionalID, event)
	return func(ctx context.Context) error {
		_, err := call.Wait(ctx)
		return err
	}
}

// AddPartitions adds existing partitions to a transaction, all or none. With verifyOnly it
// only checks that they were added. The result has one code per partition.
func (s *Service) AddPartitions(ctx context.Context, e txnstate.Add, verifyOnly bool) func(context.Context) []protocol.Error {
	codes, img := make([]protocol.Error, len(e.Partitions)), s.image.Load()
	for i, tp := range e.Partitions {
		codes[i] = protocol.ErrOperationNotAttempted
		if _, ok := img.Partition(tp); !ok {
			codes[i] = protocol.ErrUnknownTopicOrPartition
		}
	}
	switch {
	case slices.Contains(codes, protocol.ErrUnknownTopicOrPartition):
		return func(context.Context) []protocol.Error { return codes }
	case !verifyOnly || e.TransactionalID == "":
		wait := s.Add(ctx, e)
		return func(ctx context.Context) []protocol.Error { return fill(codes, wait(ctx)) }
	}
	// A successful verification must stay fast. If it is stale, the partition's leader acts as it
	// does without verification.
	verify := txnstate.Verify{TransactionalID: e.TransactionalID, Producer: e.Producer, Partitions: e.Partitions}
	call := s.submit(e.TransactionalID, proof.Event{Event: verify, Level: proof.Recent, Covers: includesAll})
	return func(ctx context.Context) []protocol.Error {
		answer, err := call.Wait(ctx)
		fill(codes, err)
		included, _ := answer.([]bool)
		for i, ok := range included {
			if !ok {
				codes[i] = protocol.ErrTransactionAbortable
			}
		}
		return codes
	}
}

func includesAll(answer any) bool { return !slices.Contains(answer.([]bool), false) }

// CodeOf is protocol.CodeOf, except that the end of a context is a retriable error if it has no code yet.
func CodeOf(err error) protocol.Error {
	if protocol.IsBug(err) && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return protocol.ErrCoordinatorNotAvailable
	}
	return protocol.CodeOf(err)
}

func fill(codes []protocol.Error, err error) []protocol.Error {
	code := CodeOf(err)
	for i := range codes {
		codes[i] = code
	}
	return codes
}

// Describe returns the state of a transactional ID. With proof.None, it may be stale or uncommitted.
func (s *Service) Describe(ctx context.Context, id string, level proof.Level) (txnstate.Description, error) {
	if id == "" {
		return txnstate.Description{}, protocol.ErrInvalidRequest
	}
	answer, err := s.submit(id, proof.Description(txnstate.Describe{TransactionalID: id}, level)).Wait(ctx)
	d, _ := answer.(txnstate.Description)
	return d, err
}

// Listing is the result of List.
type Listing struct {
	Found []txnstate.Description
	// Shards are the partitions of __transaction_state that have responded.
	Shards []int32
}

// List returns the transactional IDs of this broker that match accepts. It runs on the
// shards' loops, so it must be quick.
func (s *Service) List(ctx context.Context, match func(*txnstate.Description) bool, level proof.Level) (Listing, error) {
	calls := make([]*coordinator.Call, s.shardCount())
	for i := range calls {
		calls[i] = s.shards.Submit(int32(i), proof.Description(txnstate.List{Match: match}, level))
	}
	var all Listing
	for i, call := range calls {
		switch answer, err := call.Wait(ctx); {
		case err == nil:
			all.Found, all.Shards = append(all.Found, answer.([]txnstate.Description)...), append(all.Shards, int32(i))
		case !errors.Is(err, protocol.ErrNotCoordinator):
			return Listing{}, err
		}
	}
	return all, nil
}

// shardCount returns the number of partitions of __transaction_state.
func (s *Service) shardCount() int {
	if topic, ok := s.image.Load().Topic(protocol.TransactionStateTopic); ok {
		return topic.NumPartitions()
	}
	return 0
}
