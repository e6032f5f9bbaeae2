package config

import "time"

// Transactions are the settings of the transaction coordinator and of its partitions' leaders.
type Transactions struct {
	// MaxTimeout is the longest timeout that a producer may request
	// (transaction.max.timeout.ms, 15 min).
	MaxTimeout time.Duration
	// IDExpiration is how long an unused transactional ID is kept
	// (transactional.id.expiration.ms, 7 days). IDExpirationCheck is how often expired ones are
	// removed (transaction.remove.expired.transaction.cleanup.interval.ms, 1 h).
	IDExpiration, IDExpirationCheck time.Duration
	// ConcurrentWait is how long a request waits for the producer's previous transaction to
	// complete (add.partitions.to.txn.retry.backoff.max.ms, 100 ms). RetryBackoff is the pause
	// before a leader asks a coordinator again (add.partitions.to.txn.retry.backoff.ms, 20 ms).
	ConcurrentWait, RetryBackoff time.Duration
	// LoadBytes is read at a time when a partition is loaded
	// (transaction.state.log.load.buffer.size, 5 MiB).
	LoadBytes int
	// Partitions, Replicas, MinISR and SegmentBytes are used when __transaction_state is created
	// (transaction.state.log.*; 50, 3, 2 and 100 MiB).
	Partitions           int32
	Replicas             int16
	MinISR, SegmentBytes int32
}

func (r *reader) transactions() Transactions {
	return Transactions{
		MaxTimeout:        r.ms("transaction.max.timeout.ms"),
		IDExpiration:      r.ms("transactional.id.expiration.ms"),
		IDExpirationCheck: r.ms("transaction.remove.expired.transaction.cleanup.interval.ms"),
		ConcurrentWait:    r.ms("add.partitions.to.txn.retry.backoff.max.ms"),
		RetryBackoff:      r.ms("add.partitions.to.txn.retry.backoff.ms"),
		LoadBytes:         int(r.long("transaction.state.log.load.buffer.size")),
		Partitions:        r.int32("transaction.state.log.num.partitions"),
		Replicas:          int16(r.long("transaction.state.log.replication.factor")),
		MinISR:            r.int32("transaction.state.log.min.isr"),
		SegmentBytes:      r.segmentBytes("transaction.state.log.segment.bytes"),
	}
}
