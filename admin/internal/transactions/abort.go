package transactions

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// fenceTimeoutMs bounds the transaction timeout in the request that fences a producer.
// The transaction's own timeout may exceed what the brokers allow by now.
const fenceTimeoutMs = 60_000

// FindOngoing returns the transaction of a transactional ID, if Abort can abort it.
func (c *Cluster) FindOngoing(ctx context.Context, id string) (Transaction, error) {
	report, err := c.Describe(ctx, id)
	if err != nil {
		return Transaction{}, err
	}
	t := report.Transactions[0]
	switch {
	case t.State == Ongoing:
		return t, nil
	case t.State.open():
		return t, t.alreadyEnding()
	}
	return t, refusef("transactional ID %q has no open transaction (its state is %s); klamm txn list shows those that are open or hanging", id, t.State)
}

// alreadyEnding explains why a transaction in a Prepare state cannot be aborted.
func (t *Transaction) alreadyEnding() error {
	outcome := "is already being aborted"
	if t.State == PrepareCommit {
		outcome = "is being committed and cannot be aborted"
	}
	return refusef("the transaction of %q %s; it ends once %s", t.TransactionalID, outcome, t.awaited())
}

// awaited says what a transaction in a Prepare state waits for.
func (t *Transaction) awaited() string {
	partitions := protocol.TransactionStateTopic
	if len(t.Partitions) > 0 {
		partitions = names(t.topicPartitions())
	}
	return fmt.Sprintf("broker %d has written to %s, so check their leaders and in-sync replicas", t.Coordinator, partitions)
}

// is reports whether two descriptions from a coordinator are of the same transaction.
func (t *Transaction) is(other Transaction) bool {
	return t.ProducerID == other.ProducerID && t.StartTimeMs == other.StartTimeMs
}

// Abort fences the producer of a transaction from FindOngoing, and waits until the
// coordinator has aborted the transaction. It fails if the transaction ended otherwise.
func (c *Cluster) Abort(ctx context.Context, t Transaction) error {
	var (
		fencing bool            // an InitProducerId may have reached the coordinator
		before  partitionStates // as they were before it
		now     Transaction
	)
	err := c.retry(ctx, func() (err error) {
		if !fencing {
			before = c.inspect(ctx, t.topicPartitions())
		}
		if now, err = c.describe(ctx, t.TransactionalID); err != nil {
			return err
		}
		if now.State == Ongoing && now.is(t) && now.ProducerEpoch == t.ProducerEpoch {
			fencing = true
			if err := c.fence(ctx, now); err != nil {
				return err
			}
			return fmt.Errorf("broker %d has not begun to abort the transaction of %q", now.Coordinator, t.TransactionalID)
		}
		switch {
		case !fencing:
			return refusef("the transaction of %q has ended or is ending by itself (the state is now %s); nothing was aborted", t.TransactionalID, now.State)
		case now.State == PrepareCommit && now.is(t):
			return now.alreadyEnding()
		case now.State.open() && now.is(t):
			return fmt.Errorf("the producer of %q is fenced, but the abort is not complete; it completes once %s", t.TransactionalID, now.awaited())
		}
		return nil
	})
	if err != nil {
		return err
	}
	committed := now.State == CompleteCommit
	if !now.is(t) || (!committed && now.State != CompleteAbort) {
		// The coordinator has moved on and no longer has the outcome.
		if committed, err = c.wasCommitted(ctx, t, before); err != nil {
			return fmt.Errorf("the transaction of %q has ended, but its outcome could not be read: %w", t.TransactionalID, err)
		}
	}
	if committed {
		return fmt.Errorf("the producer of %q committed the transaction before the abort reached the coordinator", t.TransactionalID)
	}
	return nil
}

// fence makes the coordinator bump the producer epoch, which aborts an ongoing transaction.
func (c *Cluster) fence(ctx context.Context, t Transaction) error {
	b := c.brokers[t.Coordinator]
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &t.TransactionalID, min(t.TimeoutMs, fenceTimeoutMs)
	resp, err := send[*kmsg.InitProducerIDResponse](ctx, b, req)
	if err != nil {
		return err
	}
	// CONCURRENT_TRANSACTIONS is the usual response while the markers are written.
	if err := errorOf(resp.ErrorCode); err != nil && !errors.Is(err, protocol.ErrConcurrentTransactions) {
		return fmt.Errorf("fence the producer of %q at broker %d: %w", t.TransactionalID, b.id, err)
	}
	return nil
}
