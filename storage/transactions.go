package storage

import (
	"fmt"
	"math"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// verificationExpiration is how long a log waits for the retry of a batch whose verification
// failed. It is far above the default delivery.timeout.ms.
const verificationExpiration = 15 * time.Minute

// TxnGuard ties an append to the state in which its transaction was verified. If a marker is
// written in between, the append fails with protocol.ErrConcurrentTransactions: it would open
// a transaction that no coordinator knows (KIP-890). The zero value is no guard.
type TxnGuard struct {
	set          bool
	verification *producer.Verification // nil if the transaction was already open
}

// NeedsVerification reports whether the coordinator must confirm the transaction before the
// guard is used.
func (g TxnGuard) NeedsVerification() bool { return g.verification != nil }

// GuardTransaction returns the guard for a transactional batch. epochBump says that the
// producer has one epoch per transaction.
func (l *Log) GuardTransaction(p batch.Producer, epochBump bool) (TxnGuard, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.producers.ByID[p.ID]
	switch {
	case known == nil && l.producers.Verifications[p.ID] == nil:
		if err := l.checkProducerLimitLocked(); err != nil {
			return TxnGuard{}, err
		}
	case known == nil:
	case p.Epoch < known.Epoch:
		return TxnGuard{}, known.Fences(p.Epoch)
	case known.Ongoing(p.Epoch):
		return TxnGuard{set: true}, nil
	}
	guard := TxnGuard{set: true, verification: l.producers.BeginVerification(p, epochBump, l.now())}
	l.countProducersLocked()
	return guard, nil
}

// ReleaseGuard forgets a verification that the coordinator has refused permanently.
func (l *Log) ReleaseGuard(g TxnGuard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if v := g.verification; v != nil && l.producers.Verifications[v.ProducerID] == v {
		delete(l.producers.Verifications, v.ProducerID)
		l.countProducersLocked()
	}
}

// OpenTransaction is a transaction without a marker.
type OpenTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	// CoordinatorEpoch is that of the producer's last marker, or −1.
	CoordinatorEpoch int32
	// FirstOffset and LastOffset are those of the transaction's records so far.
	FirstOffset, LastOffset int64
}

func openTransaction(p *producer.Entry) OpenTransaction {
	t := OpenTransaction{
		ProducerID: p.ID, ProducerEpoch: p.Epoch, CoordinatorEpoch: p.CoordinatorEpoch,
		FirstOffset: p.TxnFirstOffset, LastOffset: p.TxnFirstOffset,
	}
	if p.Count > 0 {
		t.LastOffset = p.Batches[p.Count-1].LastOffset
	}
	return t
}

// OpenTransactions returns the open transactions in the order of their first offsets.
func (l *Log) OpenTransactions() []OpenTransaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	var open []OpenTransaction
	for p := range l.producers.Open() {
		open = append(open, openTransaction(p))
	}
	return open
}

// OpenTransaction returns a producer's open transaction, if it has one.
func (l *Log) OpenTransaction(producerID int64) (OpenTransaction, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.producers.ByID[producerID]
	if p == nil || p.TxnFirstOffset == producer.NoTxn {
		return OpenTransaction{}, false
	}
	return openTransaction(p), true
}

// checkTransactionLocked applies the conditions of opts to a transactional batch.
func (l *Log) checkTransactionLocked(b batch.Batch, opts AppendOptions) error {
	p, epoch := l.producers.Current(b.ProducerID()), b.ProducerEpoch()
	v := opts.Guard.verification
	switch {
	case epoch < p.Epoch:
		return p.Fences(epoch)
	case b.IsControl():
		if p.Epoch == -1 && opts.Ends == nil && l.producers.Verifications[p.ID] == nil {
			return l.checkProducerLimitLocked() // it has nothing to end, and would add a producer
		}
		return checkMarker(&p, epoch, opts)
	case p.Ongoing(epoch), opts.Verified, opts.Coordinator && !opts.Guard.set:
		return nil
	case !opts.Guard.set:
		return protocol.Errorf(protocol.ErrInvalidTxnState, "producer %d has no transaction with this partition", p.ID)
	case v == nil || l.producers.Verifications[p.ID] != v:
		return fmt.Errorf("the transaction of producer %d has changed since it was verified: %w", p.ID, protocol.ErrConcurrentTransactions)
	case p.Epoch == -1 && b.BaseSequence() > v.LowestSequence:
		return protocol.Errorf(protocol.ErrOutOfOrderSequenceNumber,
			"the first batch of producer %d has sequence %d, expected %d", p.ID, b.BaseSequence(), v.LowestSequence)
	}
	return nil
}

func checkMarker(p *producer.Entry, epoch int16, opts AppendOptions) error {
	if opts.Ends != nil && *opts.Ends != openTransaction(p) {
		return fmt.Errorf("the transaction of producer %d has changed: %w", p.ID, protocol.ErrConcurrentTransactions)
	}
	// The largest epoch cannot be bumped, so its marker has the epoch of its records.
	if opts.EpochBump && p.Ongoing(epoch) && epoch < math.MaxInt16 {
		return protocol.Errorf(protocol.ErrInvalidProducerEpoch,
			"the marker with epoch %d of producer %d belongs to an earlier transaction than the open one", epoch, p.ID)
	}
	return nil
}
