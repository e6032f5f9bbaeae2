// Package mirror copies topics and group offsets from other clusters, and preserves the offset of every record
// (package mirrorstate).
//
// A leader fetches from the source as a read_uncommitted consumer, and appends the batches in its own
// leader epoch, as a restore does. The followers replicate them. The only record of progress is the log.
//
// Leader epochs therefore cannot show that the source has changed its log. Instead, after any interruption a
// partition fetches its last batch again, and compares the records (overlap.go). A finding that must survive a
// leader change, such as a difference from the source or a gap, is recorded as a note in the metadata. The note
// is written before the copy continues.
//
// Each mirror has a router, which finds the source's leaders, and one fetcher for each of those leaders. A
// partition belongs to the router or to one fetcher. It returns to the router after any error, and when its
// leader on the source changes. A probe compares the metadata of the source's brokers, so that the router does
// not trust the stale metadata of a deposed broker (source_probe.go, source_view.go).
//
// On the unfenced broker with the lowest ID, a syncer makes a pass in each interval:
//
//	topics.go       creates the topics, and follows their partitions and configs
//	deletions.go    marks the topics that the source has deleted, whose copies are kept and no longer fetched
//	left_behind.go  finds what the source has and the mirror does not copy
//	groups.go       compares the groups of both clusters (package mirrorgroups)
//	log_starts.go   raises the log start offsets to follow the source's
//	first_copy.go   ends the initial copy of each topic that has got far enough
//	offsets.go      begins a round, which copies group offsets once their records are in this cluster
//
// Invariants:
//  1. Below the high watermark, each record equals the source's, unless the partition is reported as stopped.
//  2. Nothing but the mirror appends before the promotion, and the mirror appends nothing afterwards.
//  3. A copied group offset advances only after the running partitions have all records that were produced
//     before the offset was committed on the source.
//  4. Two producers never share an ID in a log, and no mirrored transaction stays open after the promotion.
//  5. Only a rising log start offset on the source removes a log's beginning, and nothing truncates it.
//  6. A log start offset does not pass a copied group offset that is behind the group's offset on the source,
//     except at a reported gap.
//
// Run owns all goroutines. Lock order: Service.mu, router.mu, fetcher.mu, partition.mu, the replica's locks.
// An append holds partition.mu. Start reading at partition.receive.
package mirror
