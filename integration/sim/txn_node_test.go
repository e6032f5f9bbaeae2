package sim

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// newTransactions is that of cmd/node. The load creates __transaction_state, so the
// broker's creator of internal topics does not run.
func (l *life) newTransactions(forward brokerapi.Forwarder) *broker.Transactions {
	n := l.n
	return l.broker.NewTransactions(broker.TransactionsConfig{
		Transactions: config.Transactions{
			MaxTimeout: time.Minute, IDExpiration: time.Hour, IDExpirationCheck: time.Hour,
			ConcurrentWait: 100 * time.Millisecond, RetryBackoff: 20*time.Millisecond + 13, LoadBytes: 1 << 10,
		},
		OffsetsPartitions: 1, MemoryBytes: 1 << 20,
		Replicas:       func() *replica.Manager { return l.repl },
		Groups:         l.groups,
		InternalTopics: brokerapi.NewAutoCreate(1, 3, requestTimeout, forward, n.w.log),
		Dial:           n.dialPeer,
	})
}

// transactionTasks are the background tasks of a broker with transactions and compaction.
// Their intervals differ, so that their timers do not fire at one instant.
func (l *life) transactionTasks() []func(context.Context) error {
	clean := func(ctx context.Context) error {
		limit := l.repl.HighWatermark
		if l.backup != nil {
			limit = l.backup.CleanerLimit
		}
		return storage.NewCleaner(l.store, storage.CleanerConfig{
			Threads: 1, MapBytes: 16 << 10, LoadFactor: 0.9, BufferBytes: 8 << 10, BytesPerSecond: 1 << 20, Backoff: 700*time.Millisecond + 19,
		}, limit).Run(ctx)
	}
	permitRemovals := func(ctx context.Context) error {
		return l.repl.RunRemovals(ctx, replica.RemovalConfig{
			Interval: func() time.Duration { return 600*time.Millisecond + 23 },
			Request: func(ctx context.Context, id protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
				c, err := l.n.w.net.dial(ctx, l.n, hostPort(id, protocol.BrokerListener))
				if err != nil {
					return nil, err
				}
				defer func() { _ = c.Close() }()
				return c.Request(ctx, req)
			},
		})
	}
	return []func(context.Context) error{clean, permitRemovals, func(ctx context.Context) error { return l.transactions.Run(ctx) }}
}
