package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/protocol"
)

// coordinated is what the coordinators report.
type coordinated struct {
	transactions map[int64]Transaction // by producer ID
	problems     []error               // if there are any, transactions may be missing
}

// askCoordinators describes the transactions that match a ListTransactions request.
func (c *Cluster) askCoordinators(ctx context.Context, filter kmsg.ListTransactionsRequest) coordinated {
	all := coordinated{transactions: make(map[int64]Transaction)}
	type result struct {
		transactions []Transaction
		led          []int32
	}
	results, errs := ask.Each(c.liveBrokers(), func(b *broker) (r result, err error) {
		r.transactions, r.led, err = askCoordinator(ctx, b, filter)
		return r, err
	})
	led := make(map[int32]bool)
	for i, r := range results {
		if errs[i] != nil {
			all.problems = append(all.problems, errs[i])
		}
		for _, t := range r.transactions {
			all.transactions[t.ProducerID] = t
		}
		for _, partition := range r.led {
			led[partition] = true
		}
	}
	var missing []protocol.TopicPartition
	for tp := range c.leaders {
		if tp.Topic == protocol.TransactionStateTopic && !led[tp.Partition] {
			missing = append(missing, tp)
		}
	}
	if len(missing) > 0 {
		slices.SortFunc(missing, protocol.TopicPartition.Compare)
		all.problems = append(all.problems, fmt.Errorf("no coordinator responded for %s", names(missing)))
	}
	return all
}

// askCoordinator also returns the partitions of __transaction_state that the broker led
// throughout. ListTransactions does not say which partitions it covers.
func askCoordinator(ctx context.Context, b *broker, filter kmsg.ListTransactionsRequest) (transactions []Transaction, led []int32, err error) {
	before, err := statePartitions(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	list, err := send[*kmsg.ListTransactionsResponse](ctx, b, &filter)
	if err != nil {
		return nil, nil, err
	}
	if err := errorOf(list.ErrorCode); err != nil {
		return nil, nil, fmt.Errorf("list the transactions of broker %d: %w", b.id, err)
	}
	for chunk := range slices.Chunk(list.TransactionStates, maxPerRequest) {
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.UnknownTags = filter.UnknownTags
		for _, t := range chunk {
			req.TransactionalIDs = append(req.TransactionalIDs, t.TransactionalID)
		}
		resp, err := send[*kmsg.DescribeTransactionsResponse](ctx, b, req)
		if err != nil {
			return nil, nil, err
		}
		for _, state := range resp.TransactionStates {
			switch err := errorOf(state.ErrorCode); {
			case err == nil:
				transactions = append(transactions, fromCoordinator(b.id, state))
			case !errors.Is(err, protocol.ErrTransactionalIDNotFound): // it has just expired
				return nil, nil, fmt.Errorf("describe transactional ID %q at broker %d: %w", state.TransactionalID, b.id, err)
			}
		}
	}
	after, err := statePartitions(ctx, b)
	for partition, epoch := range after {
		if was, ok := before[partition]; ok && was == epoch {
			led = append(led, partition)
		}
	}
	return transactions, led, err
}

// statePartitions returns the partitions of __transaction_state that a broker leads
// according to its own metadata, with their leader epochs.
func statePartitions(ctx context.Context, b *broker) (map[int32]int32, error) {
	resp, err := send[*kmsg.MetadataResponse](ctx, b, topicMetadataRequest(protocol.TransactionStateTopic))
	if err != nil {
		return nil, err
	}
	epochs := make(map[int32]int32)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if protocol.NodeID(p.Leader) == b.id {
				epochs[p.Partition] = p.LeaderEpoch
			}
		}
	}
	return epochs, nil
}

func topicMetadataRequest(topic string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return req
}

// topicError returns the error code that Metadata has for a topic.
func (c *Cluster) topicError(ctx context.Context, topic string) error {
	resp, err := c.bootstrap.Request(ctx, topicMetadataRequest(topic))
	if err != nil {
		return err
	}
	if topics := resp.(*kmsg.MetadataResponse).Topics; len(topics) == 1 {
		return errorOf(topics[0].ErrorCode)
	}
	return errors.New("the Metadata response does not have exactly one topic")
}

// checkAccess fails if ACLs may hide a coordinator or a transactional ID. Metadata and
// ListTransactions silently leave out what the principal may not describe.
func (c *Cluster) checkAccess(ctx context.Context) error {
	const need = "finding hanging transactions needs Describe on all transactional IDs and on the topic " + protocol.TransactionStateTopic
	if err := c.topicError(ctx, protocol.TransactionStateTopic); err != nil && !errors.Is(err, protocol.ErrUnknownTopicOrPartition) {
		return fmt.Errorf("%s: %w", need, err)
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{protocol.NewUUID().String()} // only a wildcard matches it
	resp, err := c.bootstrap.Request(ctx, req)
	if err != nil {
		return fmt.Errorf("DescribeTransactions: %w", err)
	}
	for _, state := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		if err := errorOf(state.ErrorCode); errors.Is(err, protocol.ErrTransactionalIDAuthorizationFailed) {
			return fmt.Errorf("%s: %w", need, err)
		}
	}
	return nil
}

// coordinator returns the broker that coordinates a transactional ID.
func (c *Cluster) coordinator(ctx context.Context, id string) (*broker, error) {
	const transactionKey = 1
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKeys = transactionKey, []string{id}
	resp, err := c.bootstrap.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, found := range resp.(*kmsg.FindCoordinatorResponse).Coordinators {
		if err := errorOf(found.ErrorCode); err != nil {
			return nil, err
		}
		if b := c.brokers[protocol.NodeID(found.NodeID)]; b != nil {
			return b, nil
		}
	}
	return nil, protocol.ErrCoordinatorNotAvailable
}

// describe asks the coordinator for the latest transaction of a transactional ID.
func (c *Cluster) describe(ctx context.Context, id string) (Transaction, error) {
	notFound := refusef("%w: the cluster has no transactional ID %q; klamm txn list shows the open transactions", protocol.ErrTransactionalIDNotFound, id)
	// FindCoordinator would create the topic.
	if errors.Is(c.topicError(ctx, protocol.TransactionStateTopic), protocol.ErrUnknownTopicOrPartition) {
		return Transaction{}, notFound
	}
	b, err := c.coordinator(ctx, id)
	if err != nil {
		return Transaction{}, fmt.Errorf("find the coordinator of transactional ID %q: %w", id, err)
	}
	resp, err := send[*kmsg.DescribeTransactionsResponse](ctx, b, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil {
		return Transaction{}, err
	}
	if len(resp.TransactionStates) != 1 {
		return Transaction{}, errors.New("the DescribeTransactions response does not have exactly one transaction")
	}
	switch err := errorOf(resp.TransactionStates[0].ErrorCode); {
	case errors.Is(err, protocol.ErrTransactionalIDNotFound):
		return Transaction{}, notFound
	case err != nil:
		return Transaction{}, fmt.Errorf("describe transactional ID %q at broker %d: %w", id, b.id, err)
	}
	return fromCoordinator(b.id, resp.TransactionStates[0]), nil
}

func fromCoordinator(coordinator protocol.NodeID, state kmsg.DescribeTransactionsResponseTransactionState) Transaction {
	t := Transaction{
		TransactionalID: state.TransactionalID, State: State(state.State), Coordinator: coordinator,
		ProducerID: state.ProducerID, ProducerEpoch: state.ProducerEpoch,
		TimeoutMs: state.TimeoutMillis, StartTimeMs: state.StartTimestamp, AgeMs: -1, Partitions: []Partition{},
	}
	if t.State.open() {
		t.AgeMs = ageMs(t.StartTimeMs)
	}
	for _, topic := range state.Topics {
		for _, index := range topic.Partitions {
			t.Partitions = append(t.Partitions, Partition{Topic: topic.Topic, Partition: index, StartOffset: -1, HeldRecords: -1})
		}
	}
	slices.SortFunc(t.Partitions, func(a, b Partition) int { return a.TopicPartition().Compare(b.TopicPartition()) })
	return t
}

func ageMs(sinceMs int64) int64 {
	if sinceMs < 0 {
		return -1
	}
	return max(0, time.Now().UnixMilli()-sinceMs)
}
