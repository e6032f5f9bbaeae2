package txn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// lookUpTimeout keeps one unresponsive coordinator from delaying the others' transactions.
const lookUpTimeout = 2 * time.Second

// TagShards adds the shards to a response, each as a big-endian int32.
func (l Listing) TagShards(tags *kmsg.Tags) {
	var b []byte
	for _, shard := range l.Shards {
		b = binary.BigEndian.AppendUint32(b, uint32(shard))
	}
	wire.Shards.Set(tags, b)
}

func shardsOf(tags *kmsg.Tags) (shards []int32) {
	for b := wire.Shards.Value(tags); len(b) >= 4; b = b[4:] {
		shards = append(shards, int32(binary.BigEndian.Uint32(b)))
	}
	return shards
}

// lookUp returns the coordinators' state of the producers, whose IDs are sorted. A missing producer
// may still have one unless the result is complete: a broker omits a shard that it has yet to take
// over without an error, and only klamm's say which shards have responded.
func (s *Service) lookUp(ctx context.Context, producerIDs []int64) (states map[int64]*txnstate.Description, complete bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	// A former coordinator would describe a transaction as complete that its successor has open.
	if err := s.cfg.CatchUp(ctx); err != nil {
		return nil, false, err
	}
	var brokers []protocol.NodeID
	if topic, ok := s.image.Load().Topic(protocol.TransactionStateTopic); ok {
		for p := range topic.Partitions() {
			if !slices.Contains(brokers, p.Leader) {
				brokers = append(brokers, p.Leader)
			}
		}
	}
	found, errs := make([]Listing, len(brokers)), make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() { found[i], errs[i] = s.lookUpAt(ctx, broker, producerIDs) })
	}
	requests.Wait()
	states, complete = make(map[int64]*txnstate.Description), true
	shards := make(map[int32]bool)
	for i, broker := range brokers {
		for _, shard := range found[i].Shards {
			shards[shard] = true
		}
		for _, d := range found[i].Found {
			if s.coordinatorOf(d.TransactionalID) == broker {
				states[d.Producer.ID] = &d
			} else {
				complete = false
			}
		}
	}
	err = errors.Join(errs...)
	return states, complete && err == nil && len(shards) == s.shardCount(), err
}

func (s *Service) lookUpAt(ctx context.Context, broker protocol.NodeID, producerIDs []int64) (Listing, error) {
	switch broker {
	case protocol.NoNode:
		return Listing{}, protocol.ErrCoordinatorNotAvailable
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
	if err != nil {
		return Listing{}, err
	}
	listing := Listing{Shards: shardsOf(&listed.UnknownTags)}
	if len(listed.TransactionStates) == 0 {
		return listing, nil
	}
	for _, t := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
	}
	described, err := peer.Request[*kmsg.DescribeTransactionsResponse](ctx, link, describe)
	if err != nil {
		return Listing{}, err
	}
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
		listing.Found = append(listing.Found, d)
	}
	return listing, err
}
