// Package compaction tests the log cleaner of real nodes: against Kafka's, across replicas,
// and on __consumer_offsets. Its benchmark runs only when asked for:
//
//	go test -tags integration ./integration/compaction -v -timeout 1h -run TestCleanerBenchmark -gib 2
package compaction
