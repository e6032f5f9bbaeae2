// Package mirror copies topics and group offsets from other clusters, at their offsets (package mirrorstate).
//
// A leader fetches from the source as a read_uncommitted consumer, and appends the batches in its own
// leader epoch, as a restore does. The followers replicate them. The only record of progress is the log.
//
// Leader epochs therefore cannot show that the source has changed its log. Instead, after any interruption a
// partition fetches its last batch again, and compares the records (overlap.go). Whatever must outlast a
// leader, such as a difference or a gap, is a note in the metadata, and is written before the copy goes on.
//
// Each mirror has a router, which finds the source's leaders, and a fetcher for each of those. A partition
// belongs to the router or to one fetcher, and returns to the router after any error. On the unfenced broker
// with the lowest ID, a syncer also creates the topics (topics.go) and copies group offsets (offsets.go).
//
// Invariants:
//  1. Below the high watermark, each record equals the source's, unless the partition is reported as stopped.
//  2. Nothing but the mirror appends before the promotion, and the mirror appends nothing afterwards.
//  3. A group offset is copied only after the running partitions have all records from before its commit.
//  4. Two producers never share an ID in a log, and no mirrored transaction stays open after the promotion.
//  5. Only a rising log start offset on the source removes a log's beginning, and nothing truncates it.
//
// Run owns all goroutines. Lock order: Service.mu, router.mu, fetcher.mu, partition.mu, the replica's locks.
// An append holds partition.mu. Start reading at partition.receive.
package mirror
