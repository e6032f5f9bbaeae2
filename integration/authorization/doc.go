// Package authorization tests ACLs, delegation tokens and the audit log on running nodes.
//
// TestMatrix sends every served API in every version as users with different ACLs, and compares
// the responses with those recorded from Apache Kafka 4.4.0. It fails for an API without a case
// in cases(). To record again:
//
//	KLAMM_NODE=kafka go test -tags integration ./integration/authorization -run 'TestMatrix|TestRecorded' -args -record
//
// Start reading at matrix_test.go.
package authorization
