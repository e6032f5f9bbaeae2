// Package transactions tests the klamm txn commands against running nodes, and runs
// sarama's own transaction tests. The tests carry the build tag integration. Those on
// one node also pass with KLAMM_NODE=kafka, so the commands need only Kafka's APIs.
//
// Start reading at commands_test.go.
package transactions
