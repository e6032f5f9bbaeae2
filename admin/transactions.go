package admin

import (
	"context"
	"errors"

	"github.com/klamm/klamm/admin/internal/transactions"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

type (
	// Transaction is a transaction and the partitions that it holds back.
	Transaction = transactions.Transaction
	// TransactionPartition is the part of a transaction in one partition.
	TransactionPartition = transactions.Partition
	// TransactionReport holds transactions, and the reasons why some may be missing.
	TransactionReport = transactions.Report
)

// TransactionHanging is the state of a transaction that no coordinator will end.
const TransactionHanging = transactions.Hanging

// Transactions lists the open transactions, oldest first.
func (c *Client) Transactions(ctx context.Context) (*TransactionReport, error) {
	return withTransactions(ctx, c, (*transactions.Cluster).List)
}

// Transaction describes the latest transaction of a transactional ID.
func (c *Client) Transaction(ctx context.Context, id string) (*TransactionReport, error) {
	return withTransactions(ctx, c, func(cluster *transactions.Cluster, ctx context.Context) (*TransactionReport, error) {
		return cluster.Describe(ctx, id)
	})
}

// OngoingTransaction returns the open transaction of a transactional ID.
func (c *Client) OngoingTransaction(ctx context.Context, id string) (Transaction, error) {
	return withTransactions(ctx, c, func(cluster *transactions.Cluster, ctx context.Context) (Transaction, error) {
		return cluster.FindOngoing(ctx, id)
	})
}

// HangingTransaction returns the transaction that starts at an offset. It fails unless the
// transaction is certainly hanging.
func (c *Client) HangingTransaction(ctx context.Context, tp protocol.TopicPartition, startOffset int64) (Transaction, error) {
	return withTransactions(ctx, c, func(cluster *transactions.Cluster, ctx context.Context) (Transaction, error) {
		return cluster.FindHanging(ctx, tp, startOffset)
	})
}

// AbortTransaction aborts what OngoingTransaction or HangingTransaction has returned. It
// fences the producer of an ongoing transaction.
func (c *Client) AbortTransaction(ctx context.Context, t Transaction) error {
	attempts := 0
	_, err := withTransactions(ctx, c, func(cluster *transactions.Cluster, ctx context.Context) (Transaction, error) {
		switch attempts++; {
		case attempts > 1:
			// A new attempt could not tell the first one's abort from another end.
			return t, errors.New("the connection was lost during the abort; check the result with klamm txn list")
		case t.State == TransactionHanging:
			return t, cluster.AbortHanging(ctx, t)
		}
		return t, cluster.Abort(ctx, t)
	})
	return err
}

// withTransactions calls do, which retries by itself. Only the loss of the bootstrap broker
// makes it start again.
func withTransactions[T any](ctx context.Context, c *Client, do func(*transactions.Cluster, context.Context) (T, error)) (result T, err error) {
	err = c.withBootstrapBroker(ctx, func(ctx context.Context, conn *client.Conn) (err error) {
		if result, err = do(transactions.NewCluster(conn, c.broker), ctx); err != nil && conn.Err() == nil {
			return finalError{err}
		}
		return err
	})
	return result, err
}
