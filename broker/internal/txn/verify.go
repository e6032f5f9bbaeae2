package txn

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// verificationTimeout bounds the attempts to reach a transaction's coordinator. It covers a
// failover, after which the producer's own backoff would take longer.
const verificationTimeout = 3 * time.Second

// Writer is a transactional producer that is about to append.
type Writer struct {
	TransactionalID string
	Producer        txnstate.Producer
	// EpochBump is set for a producer with one epoch per transaction. The leader then adds
	// its partitions to the transaction; otherwise it verifies that the producer has (KIP-890).
	EpochBump bool
}

// Write is one batch of a Writer. Admit sets Options or Err.
type Write struct {
	Partition    *replica.Partition
	BaseSequence int32
	Options      storage.AppendOptions
	Err          error
}

// Admit makes sure that the writer's transaction includes the partitions of writes. It asks
// the coordinator about those that have no batch of the transaction yet, in one request.
func (s *Service) Admit(ctx context.Context, w Writer, writes []Write) {
	add := txnstate.Add{TransactionalID: w.TransactionalID, Producer: w.Producer, EpochBump: w.EpochBump}
	var asked []*Write
	for i := range writes {
		write := &writes[i]
		_, followsEarlier := earlierTransaction(w, write.Partition)
		if !w.EpochBump && !s.verifies.Load() && !followsEarlier {
			write.Options.Verified = true
			continue
		}
		producer := batch.Producer{ID: w.Producer.ID, Epoch: w.Producer.Epoch, BaseSequence: write.BaseSequence}
		write.Options.Guard, write.Err = write.Partition.GuardTransaction(producer, w.EpochBump)
		if write.Options.Guard.NeedsVerification() || (followsEarlier && write.Err == nil) {
			asked, add.Partitions = append(asked, write), append(add.Partitions, write.Partition.TopicPartition())
		}
	}
	if len(asked) == 0 {
		return
	}
	begin := time.Now()
	for i, code := range s.verify(ctx, add) {
		if code == protocol.None {
			continue
		}
		s.counters.verificationFailures.Add(1)
		asked[i].Err = code
		if code == protocol.ErrProducerFenced {
			asked[i].Err = protocol.ErrInvalidProducerEpoch // which producers expect from a partition
		}
		if !Transient(code) {
			asked[i].Partition.ReleaseGuard(asked[i].Options.Guard)
		}
	}
	s.counters.verified(time.Since(begin))
	s.abortEarlier(ctx, w, asked)
}

// Transient reports whether a verification that failed with code may succeed later.
func Transient(code protocol.Error) bool {
	switch code {
	case protocol.ErrNetworkException, protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable,
		protocol.ErrCoordinatorLoadInProgress, protocol.ErrConcurrentTransactions:
		return true
	}
	return false
}

func (s *Service) verify(ctx context.Context, add txnstate.Add) []protocol.Error {
	ctx, cancel := context.WithTimeout(ctx, verificationTimeout)
	defer cancel()
	_, coordinated := s.image.Load().Topic(protocol.TransactionStateTopic)
	for begin := time.Now(); ; {
		codes := s.verifyOnce(ctx, add)
		for i, code := range codes {
			if code == protocol.ErrUnknownTopicOrPartition || code == protocol.ErrOperationNotAttempted {
				codes[i] = protocol.ErrCoordinatorNotAvailable // its metadata is older than ours
			}
		}
		busy := slices.Contains(codes, protocol.ErrConcurrentTransactions) && time.Since(begin) >= s.cfg.ConcurrentWait
		if !slices.ContainsFunc(codes, Transient) || busy || !coordinated || !wait.Sleep(ctx, s.cfg.RetryBackoff) {
			return codes
		}
	}
}

func (s *Service) verifyOnce(ctx context.Context, add txnstate.Add) []protocol.Error {
	switch broker := s.coordinatorOf(add.TransactionalID); broker {
	case s.cfg.Node:
		return s.AddPartitions(ctx, add, !add.EpochBump)(ctx)
	case protocol.NoNode:
	default:
		v := &verification{Add: add, abandoned: ctx.Done(), result: make(chan []protocol.Error, 1)}
		s.verifications.Add(broker, v)
		select {
		case codes := <-v.result:
			return codes
		case <-ctx.Done():
		}
	}
	return fill(make([]protocol.Error, len(add.Partitions)), protocol.ErrCoordinatorNotAvailable)
}

// verification is one transaction of an AddPartitionsToTxn request to another broker.
type verification struct {
	txnstate.Add
	abandoned <-chan struct{}
	result    chan []protocol.Error // size 1
}

func (v *verification) Key() string { return v.TransactionalID }
func (v *verification) Weight() int { return len(v.Partitions) }

func (s *Service) sendVerifications(ctx context.Context, link *peer.Link, batch []*verification) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	for _, v := range batch {
		select {
		case <-v.abandoned:
			continue
		default:
		}
		t := kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: v.TransactionalID, ProducerID: v.Producer.ID, ProducerEpoch: v.Producer.Epoch, VerifyOnly: !v.EpochBump,
		}
		// Kafka expects each topic once.
		for topic, partitions := range protocol.ByTopic(slices.SortedFunc(slices.Values(v.Partitions), protocol.TopicPartition.Compare)) {
			t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic, Partitions: partitions})
		}
		req.Transactions = append(req.Transactions, t)
	}
	if len(req.Transactions) == 0 {
		return
	}
	got := make(results[string])
	resp, err := peer.Request[*kmsg.AddPartitionsToTxnResponse](ctx, link, req)
	if err == nil && resp.ErrorCode != 0 {
		s.log.Error().Err(protocol.Error(resp.ErrorCode)).Int32("coordinator", int32(link.Broker)).
			Msg("a transaction coordinator refuses this broker's requests; check that its principal has ClusterAction")
	}
	if err == nil {
		for _, txn := range resp.Transactions {
			for _, t := range txn.Topics {
				for _, p := range t.Partitions {
					got.set(txn.TransactionalID, t.Topic, p.Partition, p.ErrorCode)
				}
			}
		}
	}
	for _, v := range batch {
		v.result <- got.of(v.TransactionalID, v.Partitions)
	}
}

// CommitOffsets commits offsets as part of the writer's transaction.
func (s *Service) CommitOffsets(ctx context.Context, w Writer, commit group.Commit) ([]group.Committed, error) {
	tp := s.OffsetsPartition(commit.Group)
	p, ok := s.replica(tp)
	if !ok {
		return nil, protocol.ErrNotCoordinator
	}
	writes := []Write{{Partition: p}}
	s.Admit(ctx, w, writes)
	switch CodeOf(writes[0].Err) {
	case protocol.None:
	case protocol.ErrNotLeaderForPartition, protocol.ErrKafkaStorageError:
		return nil, protocol.ErrNotCoordinator
	case protocol.ErrNetworkException, protocol.ErrThrottlingQuotaExceeded:
		return nil, protocol.ErrCoordinatorLoadInProgress // which all producers retry
	default:
		return nil, writes[0].Err
	}
	commit.Transaction = &group.Transaction{ProducerID: w.Producer.ID, ProducerEpoch: w.Producer.Epoch, Conditions: writes[0].Options}
	answer, err := s.cfg.Groups.Submit(tp.Partition, commit).Wait(ctx)
	committed, _ := answer.([]group.Committed)
	if err == nil {
		s.committedOffsets.Store(true)
	}
	return committed, err
}

// HasCommittedOffsets reports whether CommitOffsets has ever succeeded.
func (s *Service) HasCommittedOffsets() bool { return s.committedOffsets.Load() }
