package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// lookUpTimeout keeps one unresponsive coordinator from delaying the others' transactions.
const lookUpTimeout = 2 * time.Second

// lookUp returns the coordinators' state of the producers, whose IDs are sorted. With an
// error, a missing producer may still have one.
func (s *Service) lookUp(ctx context.Context, producerIDs []int64) (map[int64]*txnstate.Description, error) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	// A former coordinator would describe a transaction as complete that its successor has open.
	if err := s.cfg.CatchUp(ctx); err != nil {
		return nil, err
	}
	var brokers []protocol.NodeID
	if topic, ok := s.image.Load().Topic(protocol.TransactionStateTopic); ok {
		for p := range topic.Partitions() {
			if !slices.Contains(brokers, p.Leader) {
				brokers = append(brokers, p.Leader)
			}
		}
	}
	found, errs := make([][]txnstate.Description, len(brokers)), make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() { found[i], errs[i] = s.lookUpAt(ctx, broker, producerIDs) })
	}
	requests.Wait()
	states := make(map[int64]*txnstate.Description)
	for i, broker := range brokers {
		for _, d := range found[i] {
			if s.coordinatorOf(d.TransactionalID) == broker {
				states[d.Producer.ID] = &d
			}
		}
	}
	return states, errors.Join(errs...)
}

func (s *Service) lookUpAt(ctx context.Context, broker protocol.NodeID, producerIDs []int64) ([]txnstate.Description, error) {
	switch broker {
	case protocol.NoNode:
		return nil, protocol.ErrCoordinatorNotAvailable
	case s.cfg.Node:
		return s.List(ctx, func(d *txnstate.Description) bool {
			_, ok := slices.BinarySearch(producerIDs, d.Producer.ID)
			return ok
		}, proof.Fresh)
	}
	link := &peer.Link{Broker: broker, Dial: s.cfg.Dial}
	defer link.Close()
	list, describe := kmsg.NewPtrListTransactionsRequest(), kmsg.NewPtrDescribeTransactionsRequest()
	list.ProducerIDFilters = producerIDs
	protocol.SetTransactionTag(&list.UnknownTags)
	protocol.SetTransactionTag(&describe.UnknownTags)
	listed, err := peer.Request[*kmsg.ListTransactionsResponse](ctx, link, list)
	if err == nil && listed.ErrorCode != 0 {
		err = fmt.Errorf("ListTransactions to broker %d: %w", broker, protocol.Error(listed.ErrorCode))
	}
	if err != nil || len(listed.TransactionStates) == 0 {
		return nil, err
	}
	for _, t := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
	}
	described, err := peer.Request[*kmsg.DescribeTransactionsResponse](ctx, link, describe)
	if err != nil {
		return nil, err
	}
	var found []txnstate.Description
	for _, t := range described.TransactionStates {
		state, known := txnstate.ParseState(t.State)
		if t.ErrorCode != 0 || !known || state > txnstate.CompleteAbort {
			err = fmt.Errorf("broker %d describes %q with state %q and error code %d", broker, t.TransactionalID, t.State, t.ErrorCode)
			continue
		}
		d := txnstate.Description{
			TransactionalID: t.TransactionalID, Producer: txnstate.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch},
			State: state, TimeoutMs: t.TimeoutMillis, StartMs: t.StartTimestamp, OwnEpoch: protocol.HasTransactionTag(&t.UnknownTags),
		}
		for _, topic := range t.Topics {
			d.Partitions = txnstate.AppendPartitions(d.Partitions, topic.Topic, topic.Partitions)
		}
		found = append(found, d)
	}
	return found, err
}
