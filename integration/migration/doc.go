// Package migration tests klamm migrate with real processes.
//
// The gate runs without a JVM: reverting a klamm cluster yields directories in Kafka's state, which
// are then migrated under kill -9. The soak tests move clusters of Kafka 4.4 and 3.9 to klamm and
// back. integration/applications migrates a secured cluster under a Streams application.
package migration
