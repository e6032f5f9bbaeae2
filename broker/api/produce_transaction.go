package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Versions of Produce that KIP-890 has added.
const (
	produceAbortable = 11 // knows TRANSACTION_ABORTABLE
	produceEpochBump = 12 // adds its partitions to the transaction
)

// checkTransactions refuses a request whose transactional batches do not belong to one
// producer and epoch. Plain batches beside them are fine.
func (run *produceRun) checkTransactions(body *kmsg.ProduceRequest) error {
	for i := range run.entries {
		b, _, err := batch.Next(run.entries[i].records)
		if err != nil || !b.IsTransactional() {
			continue
		}
		if body.TransactionID == nil {
			return protocol.ErrTransactionalIDAuthorizationFailed
		}
		if !b.HasProducerID() {
			continue
		}
		producer := txnstate.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
		if run.writer != nil && run.writer.Producer != producer {
			return protocol.Errorf(protocol.ErrInvalidProducerIDMapping, "Transactional records contained more than one producer ID")
		}
		run.writer = &txn.Writer{TransactionalID: *body.TransactionID, Producer: producer, EpochBump: run.version >= produceEpochBump}
	}
	return nil
}

// admitTransaction makes sure that the transaction includes the partitions of its batches. It
// waits for the coordinator on the connection's reader, which keeps later batches in order.
func (run *produceRun) admitTransaction(ctx context.Context) {
	var entries []*produceEntry
	var writes []txn.Write
	for i := range run.entries {
		if e := &run.entries[i]; e.err == nil && e.batch.IsTransactional() && e.batch.HasProducerID() {
			entries, writes = append(entries, e), append(writes, txn.Write{Partition: e.partition, BaseSequence: e.batch.BaseSequence()})
		}
	}
	if run.h.Transactions == nil {
		for _, e := range entries {
			run.fail(e, run.transactionError(protocol.ErrTransactionAbortable))
		}
		return
	}
	run.h.Transactions.Admit(ctx, *run.writer, writes)
	for i, e := range entries {
		e.options, e.err = writes[i].Options, run.transactionError(writes[i].Err)
	}
}

// transactionError returns an error that producers of the request's version handle correctly.
func (run *produceRun) transactionError(err error) error {
	switch code := protocol.CodeOf(err); {
	case code == protocol.ErrTransactionAbortable && run.version < produceAbortable:
		return protocol.Errorf(protocol.ErrInvalidTxnState, "Partition was not added to the transaction")
	case code == protocol.ErrConcurrentTransactions && run.version >= produceEpochBump:
	case txn.Transient(code):
		// Producers retry this code, and do not refresh their metadata for it.
		return protocol.Errorf(protocol.ErrNotEnoughReplicas,
			"Unable to verify the partition has been added to the transaction. Underlying error: %s", code)
	}
	return err
}
