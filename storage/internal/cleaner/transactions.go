package cleaner

import (
	"cmp"
	"context"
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
	confirmed  bool // confirmOpenTransactions has compared aborted with the marker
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

// observe notes a data batch and reports whether it is aborted. It fails if the transaction index
// covers only a part of the transaction.
func (t *transactions) observe(b batch.Batch) (aborted bool, _ error) {
	if !b.IsTransactional() || b.RecordCount() == 0 {
		return false, nil
	}
	txn := t.open[b.ProducerID()]
	_, aborted = t.indexEntry(b)
	if txn.hasRecords && txn.aborted != aborted {
		return false, contradiction(b)
	}
	txn.hasRecords, txn.aborted = true, aborted
	t.open[b.ProducerID()] = txn
	return aborted, nil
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
		return true, contradiction(b)
	}
	return txn.retained, nil
}

// contradiction returns the error for a batch that shows the transaction index to be wrong.
func contradiction(b batch.Batch) error {
	return &producer.Mismatch{
		Marker: b.BaseOffset(),
		Since:  b.BaseOffset(),
		Reason: fmt.Sprintf("a transaction of producer %d contradicts the transaction index; run klamm storage fsck", b.ProducerID()),
	}
}

// confirmOpenTransactions reads ahead to the markers of the open transactions, and compares them with the
// transaction index. The index has no checksum, so it alone must never cause the removal of a record.
func (p *pass) confirmOpenTransactions(ctx context.Context) error {
	ahead := newTransactions()
	for id, txn := range p.txns.open {
		if txn.hasRecords && !txn.confirmed {
			txn.confirmed = true
			ahead.open[id], p.txns.open[id] = txn, txn
		}
	}
	if len(ahead.open) == 0 {
		return nil
	}
	var err error
	walkErr := p.log.Walk(p.readTo, func(b batch.Batch) bool {
		err = p.throttle(ctx, b.Size())
		if err == nil && b.IsControl() {
			_, err = ahead.end(b)
		}
		return err == nil && len(ahead.open) > 0
	})
	return cmp.Or(err, walkErr)
}
