// Package txntest drives transactions one request at a time, for integration tests that
// must control the protocol, or leave a transaction open or hanging. It has the build
// tag integration, and works against Kafka too.
//
// Start reading at producer.go.
package txntest
