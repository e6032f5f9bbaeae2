package broker

import (
	"context"
	"strconv"

	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// TransactionsConfig is what a broker needs for transactions.
type TransactionsConfig struct {
	config.Transactions
	// OffsetsPartitions is offsets.topic.num.partitions.
	OffsetsPartitions int32
	// MemoryBytes limits the state of the transaction coordinator.
	MemoryBytes int64
	// Tasks, if set, gets the failures of background work.
	Tasks *failure.Board
	// Replicas is first called after Config.Load.
	Replicas func() *replica.Manager
	// Groups is the coordinator of __consumer_offsets.
	Groups *coordinator.Coordinator
	// InternalTopics creates __transaction_state. It must not run yet.
	InternalTopics *brokerapi.AutoCreate
	// Dial connects to another broker's inter-broker listener.
	Dial func(ctx context.Context, broker protocol.NodeID) (PeerConn, error)
}

// PeerConn is a connection to another broker; *client.Conn is one.
type PeerConn = peer.Conn

// Transactions is a broker's part in transactions, as coordinator and as partition leader.
type Transactions struct{ service *txn.Service }

// Service returns the implementation, for the broker's other services. Its methods are internal.
func (t *Transactions) Service() *txn.Service { return t.service }

// TransactionStats are the metrics of transactions.
type TransactionStats txn.Stats

// NewTransactions returns what APIConfig.Transactions needs. Its Run belongs to
// Config.Background, and its Apply to Config.Replicas.
func (b *Broker) NewTransactions(cfg TransactionsConfig) *Transactions {
	cfg.InternalTopics.Internal(protocol.TransactionStateTopic, brokerapi.InternalTopic{
		Partitions: cfg.Partitions, Replicas: cfg.Transactions.Replicas,
		Configs: map[string]string{
			"cleanup.policy":                 "compact",
			"compression.type":               "uncompressed",
			"min.insync.replicas":            strconv.Itoa(int(cfg.MinISR)),
			"segment.bytes":                  strconv.Itoa(int(cfg.SegmentBytes)),
			"unclean.leader.election.enable": "false",
		},
	})
	service := txn.New(txn.Config{
		Transactions: cfg.Transactions, Node: b.cfg.NodeID, OffsetsPartitions: cfg.OffsetsPartitions, MemoryBytes: cfg.MemoryBytes,
		Replicas: cfg.Replicas, Groups: cfg.Groups, ProducerIDs: b.producerIDs, Dial: cfg.Dial, CatchUp: b.CatchUp, Tasks: cfg.Tasks,
	}, b.baseLog)
	return &Transactions{service}
}

// Run does the background work until ctx ends.
func (t *Transactions) Run(ctx context.Context) error { return t.service.Run(ctx) }

// Apply applies a metadata change, after the replicas and the group coordinator have.
func (t *Transactions) Apply(delta *metadata.Delta, img *metadata.Image) {
	t.service.Apply(delta, img)
}

// SetVerification sets transaction.partition.verification.enable, which is true at first.
func (t *Transactions) SetVerification(enabled bool) { t.service.SetVerification(enabled) }

// HasCommittedOffsets reports whether a transactional producer has used this broker as the
// coordinator of a group, and so may have it cached.
func (t *Transactions) HasCommittedOffsets() bool { return t.service.HasCommittedOffsets() }

// Stats returns the current metrics.
func (t *Transactions) Stats(ctx context.Context) TransactionStats {
	return TransactionStats(t.service.Stats(ctx))
}

// Produce makes a handler accept transactional batches, and returns it.
func (t *Transactions) Produce(h *brokerapi.Produce) *brokerapi.Produce {
	h.Transactions = t.service
	return h
}
