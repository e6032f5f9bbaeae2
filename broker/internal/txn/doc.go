// Package txn runs a broker's part in transactions, as coordinator and as partition leader.
// broker/api has the wire format of client requests, and package txnstate has the coordinator's
// state machine.
//
// The coordinator's side:
//
//	coordinator.go    hands requests to the shards of __transaction_state
//	markers.go        sends the markers of committed decisions until they are written
//	hold.go           pauses the shards for a recovery point
//	support.go        refuses transactions while a broker does not support them
//
// The leader's side:
//
//	verify.go         has the coordinator confirm or add a partition before its first batch
//	write_markers.go  appends markers; those for __consumer_offsets go through its shard
//	late_markers.go   refuses a WriteTxnMarkers request that arrives after its own retry
//	lost_markers.go   aborts a transaction that has lost its marker, so that the next commit excludes it
//	overdue.go        asks the coordinators about transactions that stay open
//	judge.go          decides whether their outcome is certain
//
// Other brokers are reached with Kafka's requests, so they may run Apache Kafka. Work for this
// broker bypasses the network.
//
// Goroutines: Run owns the shards, the two batchers, the marker retries, the support check
// and the search for overdue transactions. senderGeneration.mu is taken before the locks of
// partitions and shards. The other locks are leaves.
//
// Start reading at Service.
package txn
