package replica

import (
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// GuardTransaction returns the guard with which the leader appends a transactional batch.
func (p *Partition) GuardTransaction(producer batch.Producer, epochBump bool) (storage.TxnGuard, error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return storage.TxnGuard{}, err
	}
	return log.GuardTransaction(producer, epochBump)
}

// ReleaseGuard discards a guard whose transaction the coordinator has refused.
func (p *Partition) ReleaseGuard(guard storage.TxnGuard) {
	if log, err := p.leaderLog(-1); err == nil {
		log.ReleaseGuard(guard)
	}
}

// OpenTransaction is an open transaction of a partition that this broker leads.
type OpenTransaction struct {
	storage.OpenTransaction
	// Inherited is set if the transaction began before this broker became the leader. Only
	// then can the log lack a marker that was acknowledged, as after an unclean election.
	Inherited bool
	// Interrupted is set if it began before an unclean election that the metadata describes.
	Interrupted bool
}

func (p *Partition) describeTransactionLocked(t storage.OpenTransaction) OpenTransaction {
	// Retention may have removed the first record, and with it its epoch.
	first := max(t.FirstOffset, p.log.LogStartOffset())
	lossEpoch := p.state.UncleanElections.Last().LeaderEpoch
	return OpenTransaction{
		OpenTransaction: t,
		Inherited:       t.FirstOffset < p.leading.from,
		Interrupted:     lossEpoch > 0 && first < p.log.LEO() && p.log.EpochFor(first) < lossEpoch,
	}
}

// OpenTransaction returns a producer's open transaction, if it has one and this broker is the leader.
func (p *Partition) OpenTransaction(producerID int64) (OpenTransaction, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.endsTransactionsLocked() || p.log.local() == nil {
		return OpenTransaction{}, false
	}
	t, isOpen := p.log.local().OpenTransaction(producerID)
	if !isOpen {
		return OpenTransaction{}, false
	}
	return p.describeTransactionLocked(t), true
}

// endsTransactionsLocked is false for restored and mirrored transactions, which no coordinator here knows.
func (p *Partition) endsTransactionsLocked() bool {
	return p.role == roleLeader && !p.config.Restoring && !p.config.mirrorState.IsReadOnly()
}

// OpenTransactions returns the open transactions, or nil if this broker is not the leader.
func (p *Partition) OpenTransactions() []OpenTransaction {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.endsTransactionsLocked() {
		return nil
	}
	var open []OpenTransaction
	for _, t := range p.log.OpenTransactions() {
		open = append(open, p.describeTransactionLocked(t))
	}
	return open
}

// LastStableOffsetLag returns how many committed records open transactions hide from
// read_committed consumers, or 0 if this broker is not the leader.
func (p *Partition) LastStableOffsetLag() int64 {
	p.mu.Lock()
	log, highWatermark, leads := p.log, p.highWatermark, p.role == roleLeader
	p.mu.Unlock()
	if !leads {
		return 0
	}
	return highWatermark - log.LastStableOffset(highWatermark)
}
