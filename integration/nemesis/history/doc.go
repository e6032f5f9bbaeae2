// Package history records what the clients of a cluster send and receive while faults are injected,
// and finds anomalies: records that are lost, duplicated, out of order, seen by one client but not
// by another, or never seen. It is Jepsen's Kafka workload, for topics without transactions,
// compaction and retention.
//
// Every send has a unique value. After the last fault, a reader reads each partition completely
// (Final), and the checker treats the result as the log. A duplicate is an anomaly, unless its
// producer declares that it retries without idempotence.
//
// CheckTransactions checks the history of transactional producers and read_committed
// consumers instead.
//
// Start reading at check.go; testdata has a history for each anomaly.
package history
