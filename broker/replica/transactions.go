package replica

import (
	"fmt"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// transactionLog is implemented by a Log that accepts transactions.
type transactionLog interface {
	GuardTransaction(p batch.Producer, epochBump bool) (storage.TxnGuard, error)
	ReleaseGuard(g storage.TxnGuard)
	OpenTransactions() []storage.OpenTransaction
}

var _ transactionLog = (*storage.Log)(nil)

func (p *Partition) transactionLog() (transactionLog, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkRoleLocked(-1); err != nil {
		return nil, err
	}
	log, ok := p.log.(transactionLog)
	if !ok {
		return nil, fmt.Errorf("the log of %s accepts no transactions: %w", p.tp, protocol.ErrInvalidTxnState)
	}
	return log, nil
}

// GuardTransaction returns the guard with which the leader appends a transactional batch.
func (p *Partition) GuardTransaction(producer batch.Producer, epochBump bool) (storage.TxnGuard, error) {
	log, err := p.transactionLog()
	if err != nil {
		return storage.TxnGuard{}, err
	}
	return log.GuardTransaction(producer, epochBump)
}

// ReleaseGuard discards a guard whose transaction the coordinator has refused.
func (p *Partition) ReleaseGuard(guard storage.TxnGuard) {
	if log, err := p.transactionLog(); err == nil {
		log.ReleaseGuard(guard)
	}
}

// OpenTransaction is an open transaction of a partition that this broker leads.
type OpenTransaction struct {
	storage.OpenTransaction
	// Inherited is set if the transaction began before this broker became the leader. Only
	// then can the log lack a marker that was acknowledged, as after an unclean election.
	Inherited bool
}

// OpenTransactions returns the open transactions, or nil if this broker is not the leader.
func (p *Partition) OpenTransactions() []OpenTransaction {
	p.mu.Lock()
	defer p.mu.Unlock()
	log, ok := p.log.(transactionLog)
	if !ok || p.role != roleLeader {
		return nil
	}
	var open []OpenTransaction
	for _, t := range log.OpenTransactions() {
		open = append(open, OpenTransaction{t, t.FirstOffset < p.leadingFrom})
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
