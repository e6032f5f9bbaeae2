// Package transactions tests the klamm txn commands against running nodes, and runs sarama's own
// transaction tests. The tests on one node also pass with KLAMM_NODE=kafka, so the commands need
// only Kafka's APIs.
//
// Package regressions has the corner cases of the protocol, package clients has other libraries and
// exactly-once applications, and package upgrade has transactions across versions.
//
// Start reading at commands_test.go.
package transactions
