// Package fetch handles Fetch requests, behind api.Fetch. It owns the fetch sessions (KIP-227) and
// the response encoder. broker/replica decides what a fetch may read, and wakes parked fetches.
//
// Handle lists the partitions from the request or its session, and reads them on the connection's
// reader goroutine. With too few bytes, the fetch parks (wait.go) and reads again when it is woken.
// Encoder puts headers around the file regions, so the records are never copied. An incremental
// fetch skips the partitions on which its client is caught up (watch.go). If a client pauses for
// long between fetches, its fetch waits for its downloads from remote storage (remote.go).
//
// The package has no goroutines. Lock order: fetchSession.mu, then replica.Partition.mu.
// sessionCache.mu and remoteReaders.mu are leaves.
//
// Differences from Kafka:
//   - The broker catches up with the controller before it returns OFFSET_OUT_OF_RANGE to a
//     consumer. If it cannot, the consumer gets OFFSET_NOT_AVAILABLE (out_of_range.go).
//   - A follower's fetch updates the leader's state of that follower only if it carries the
//     follower's registered broker epoch (broker_epoch.go).
//
// Start reading at Handler.Handle.
package fetch
