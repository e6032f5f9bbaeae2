// Package transactions finds and aborts the open transactions of a running cluster, for
// klamm txn. It uses only Kafka's APIs (KIP-664), so the cluster may be Kafka's.
//
// A transaction is hanging if a partition has it open and no coordinator will write its
// marker. No single request shows that, so the package asks in this order:
//
//  1. The partition leaders, for their open transactions (DescribeProducers).
//  2. The coordinators, for their transactions (ListTransactions, DescribeTransactions).
//  3. The leaders again. A transaction that is still open at the same offset did not
//     just complete between the first two steps.
//
// A transaction is reported as Unknown, and is never aborted, if a coordinator that did not respond
// may own it, or if ACLs may hide its transactional ID. The package detects a principal without
// Describe on all IDs, but not an ACL that hides only some IDs.
//
// WriteTxnMarkers cannot name the transaction that it ends. If a live producer of the old
// transaction protocol (before KIP-890) writes to the partition between the last check and the
// marker, the marker aborts those records too. The window is one round trip.
//
// Brokers are asked concurrently, and every call waits for its goroutines.
//
// Start reading at list.go, then abort.go and hanging.go.
package transactions
