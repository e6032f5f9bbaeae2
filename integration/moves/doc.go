// Package moves tests throttled reassignments (KIP-73) and moves between log
// directories (KIP-113), including crashes during a move and logs inherited from Kafka.
//
//	go test -tags integration ./integration/moves
//
// Package cluster tests unthrottled reassignments, and package tools the output of
// Kafka's tools.
//
// Start reading at throttle_test.go.
package moves
