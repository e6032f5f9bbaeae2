package buckettest

import (
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// Transaction is a transaction that a coordinator knows.
type Transaction struct {
	ProducerID int64

	coordinator *Broker
	id          string
	producer    txnstate.Producer
}

// Begin begins a transaction in some topics, with this broker as its coordinator. The first call
// creates __transaction_state. Write its records with Topic.Producer.
func (b *Broker) Begin(id string, topics ...*Topic) *Transaction {
	c, ctx := b.c, b.c.T.Context()
	c.T.Helper()
	if _, exists := c.Image().Topic(protocol.TransactionStateTopic); !exists {
		c.CreateTopic(protocol.TransactionStateTopic, "cleanup.policy=compact", b)
		c.Pass(0) // the coordinator loads it
	}
	producer, err := b.Transactions.Init(ctx, txnstate.Init{TransactionalID: id, TimeoutMs: int32(awaitLimit.Milliseconds()), Expected: txnstate.NoProducer})
	c.Must(err)
	add := txnstate.Add{TransactionalID: id, Producer: producer}
	for _, t := range topics {
		add.Partitions = append(add.Partitions, protocol.TopicPartition{Topic: t.Name})
	}
	c.Must(b.Transactions.Add(ctx, add)(ctx))
	return &Transaction{ProducerID: producer.ID, coordinator: b, id: id, producer: producer}
}

// End decides the transaction. Only the partitions that the coordinator leads get their markers.
func (x *Transaction) End(commit bool) {
	c := x.coordinator.c
	c.T.Helper()
	_, err := x.coordinator.Transactions.End(txnstate.End{TransactionalID: x.id, Producer: x.producer, Commit: commit})(c.T.Context())
	c.Must(err)
	c.Pass(0)
}
