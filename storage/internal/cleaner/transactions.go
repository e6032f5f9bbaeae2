package cleaner

import (
	"fmt"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// transactions follows the transactions of a log through its batches, in order.
type transactions struct {
	aborted map[int64][]producer.AbortedTxn // by producer, in order, from the current batch on
	open    map[int64]transaction           // by producer
}

// transaction is what a pass has seen of one transaction.
type transaction struct {
	hasRecords bool
	aborted    bool // according to the transaction index
	retained   bool // the output has one of its batches
}

func newTransactions() transactions {
	return transactions{aborted: map[int64][]producer.AbortedTxn{}, open: map[int64]transaction{}}
}

// setAborted starts a segment.
func (t *transactions) setAborted(txns []producer.AbortedTxn) {
	clear(t.aborted)
	for _, txn := range txns {
		t.aborted[txn.ProducerID] = append(t.aborted[txn.ProducerID], txn)
	}
}

// indexEntry returns the aborted transaction to which a batch or marker belongs.
func (t *transactions) indexEntry(b batch.Batch) (producer.AbortedTxn, bool) {
	txns := t.aborted[b.ProducerID()]
	for len(txns) > 0 && txns[0].LastOffset < b.BaseOffset() {
		txns = txns[1:]
		t.aborted[b.ProducerID()] = txns
	}
	if len(txns) == 0 || txns[0].FirstOffset > b.LastOffset() {
		return producer.AbortedTxn{}, false
	}
	return txns[0], true
}

// observe notes a data batch and reports whether it is aborted.
func (t *transactions) observe(b batch.Batch) bool {
	if !b.IsTransactional() || b.RecordCount() == 0 {
		return false
	}
	txn := t.open[b.ProducerID()]
	_, txn.aborted = t.indexEntry(b)
	txn.hasRecords = true
	t.open[b.ProducerID()] = txn
	return txn.aborted
}

// retain notes that a batch is in the output, with or without records.
func (t *transactions) retain(b batch.Batch) {
	if b.IsTransactional() && !b.IsControl() {
		txn := t.open[b.ProducerID()]
		txn.retained = true
		t.open[b.ProducerID()] = txn
	}
}

// end notes a control batch and reports whether its record is still needed. It fails if a
// marker contradicts the transaction index, because the wrong records would be removed.
func (t *transactions) end(b batch.Batch) (needed bool, err error) {
	marker, ok := producer.ParseMarker(b)
	if !ok {
		return b.RecordCount() > 0, nil
	}
	txn := t.open[b.ProducerID()]
	delete(t.open, b.ProducerID())
	if txn.hasRecords && txn.aborted != marker.Abort {
		return true, fmt.Errorf("the marker of producer %d contradicts the transaction index; run klamm fsck", b.ProducerID())
	}
	return txn.retained, nil
}
