// Package tombstone decides when a replica may remove expired tombstones and transaction markers.
//
// A replica removes a tombstone or marker only after every assigned replica has compacted away the
// records that the tombstone deletes or the marker ends. It would not be enough that every replica
// has the tombstone: a new replica could copy the old value from one leader, and continue with
// another that has removed the tombstone.
//
// Each replica checks that condition for itself, and only while it has something to remove:
//
//  1. The log reports that it needs a permit.
//  2. The replica polls all other replicas, which report how far they have compacted. It takes the
//     highest of the replicas' offsets as its target.
//  3. Later polls carry the target, which makes the others compact up to it.
//  4. After two polls in a row have found that all replicas have reached the target, the log gets
//     its permit.
//
// If every replica has sent a report, the permit also lets an internal topic remove its markers
// before their delete horizon.
//
// The cleaner in package storage does the removal. Package replica lists the compacted replicas,
// and responds to the polls of other brokers (broker/replica/compaction.go). report.go has the
// format of the reports. Nothing is stored, so a restart merely starts over.
//
// Goroutines: Run, and one for each broker during a poll. The package has no locks.
//
// Difference from Kafka: Kafka's replicas remove tombstones by their age alone.
//
// Start reading at Service.Run, then removal.evaluate.
package tombstone
