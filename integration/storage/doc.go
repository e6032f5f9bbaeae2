// Package storage tests the log cleaner of real nodes: against Kafka's, across replicas,
// and on __consumer_offsets. Its benchmark runs only when asked for:
//
//	go test -tags integration ./integration/storage -v -timeout 1h -run TestCleanerBenchmark -gib 2
package storage
