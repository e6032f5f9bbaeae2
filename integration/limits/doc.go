// Package limits tests a node under resource limits, overload, bad input and misbehaving clients,
// and clusters with many partitions. The tests assert correctness, and log the figures for
// docs/internals/performance.md:
//
//	KLAMM_SOAK=1 go test -tags integration -run Slopes -v -timeout 30m ./integration/limits -most 100000
//	go test -tags integration -run TestManyPartitions -v -timeout 30m ./integration/limits -partitions 10000
//	go test -tags integration -run TestManyRegistered -v -timeout 30m ./integration/limits -partitions 2000000 -brokers 30
//	go test -tags integration -run TestFirstWrite -v ./integration/limits
//	go test -tags integration -run TestObservers -v ./integration/limits
//
// TestManyRegistered has three controllers, brokers that only register, and one real broker. It also
// times an operator's commands and the console. Two million partitions need about 12 GiB of memory.
//
// TestStateStaysWithinItsLimits fills the limits on state of docs/reference/limits.md, one at a time, on a
// node with 1 GiB and two cores. The highest peak RSS is 289 MiB, when a client creates 20,000 empty groups
// whose IDs have 4,000 bytes.
//
// With KLAMM_NODE=kafka, TestManyPartitions measures Apache Kafka. With
// KLAMM=$(scripts/released COMMIT)/bin/klamm, the tests measure a release.
//
// Start reading at partitions_test.go.
package limits
