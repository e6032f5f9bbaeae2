// Package harness starts, kills and restarts nodes as processes, and finds the programs
// that integration tests need. It has the build tag integration.
//
// KLAMM names the binary (default bin/klamm), and KLAMM_KAFKA_TOOLS replaces the
// launcher kafkatools/kafka. KLAMM_NODE=kafka starts Apache Kafka instead, to check a
// test's expectations. Soak skips a long test unless KLAMM_SOAK is set. KLAMM_PROFILE
// selects the profile production or tiered.
//
// A Node belongs to one test, and a Shared node belongs to all tests of a package. A Network puts
// each node in a namespace whose links can be cut or delayed. Containers adds wildcard binds and
// port mappings. A World is a cluster with a client and common queries. A Process is an external
// client program, written in a Language.
//
// A test fails if one of its nodes logs a warning or an error before any fault. Package nodelog says how
// a test declares a fault or an expected line. Until that fault, the helpers of a World that change the metadata
// return only when all running brokers have replayed the change (replayed.go).
//
// Start reading at node.go, then cluster.go.
package harness
