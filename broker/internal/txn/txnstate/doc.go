// Package txnstate is the state machine of the transaction coordinator: the producer ID,
// epoch and current transaction of each transactional ID (KIP-98, KIP-360, KIP-890).
//
// Machine is that state for one partition of __transaction_state. It is a plain value that
// broker/coordinator drives. Package txn sends the markers and talks to other brokers.
//
//	Empty ─► Ongoing ─► PrepareCommit ─► CompleteCommit ─► Ongoing or Empty
//	                 └► PrepareAbort ──► CompleteAbort ──►
//
// A Prepare record is the decision. Once it is committed, Config.WriteMarkers gets the
// markers, and MarkersWritten completes the transaction. A machine that loads a Prepare
// record asks for the markers again. The state changes only when an append succeeds.
//
// The records are Kafka's: TransactionLogKey v0, and TransactionLogValue v1, or v0 at
// transaction.version 0.
//
// Differences from Kafka: a request that arrives while its transaction is completing waits for the
// completion, where Kafka makes the client back off. A transaction is aborted at its timeout, not
// at the next periodic check. A commit after that abort gets PRODUCER_FENCED. Near the memory
// limit, the IDs that have been idle for longest expire early (evict.go). After an unclean election
// of its own partition, the coordinator replaces the producer IDs from before the election. It also
// refuses to commit a transaction if one of the transaction's partitions has had an unclean
// election since the transaction began (outage.go).
//
// Start reading at Machine.Handle, then turn.end.
package txnstate
