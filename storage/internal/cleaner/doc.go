// Package cleaner compacts one log as Kafka does: of the committed records with the same
// key only the last remains, and aborted records are removed. Offsets never change.
// Package storage chooses the log, owns its files and runs the goroutines.
//
// A pass has two phases. It maps each key of the dirty section to its last offset, until
// the map is full. Then it copies the segments up to that point without the superseded
// records, merging small ones, and the log replaces the old segments with each result, oldest
// first. The log is valid after every swap, so a pass can stop anywhere.
//
// The pass that first sees a tombstone, or a marker whose transaction has no batch left,
// gives its batch a delete horizon (KIP-534). A later pass removes the tombstone or marker.
//
// Differences from Kafka:
//   - Tombstones and markers also wait for a Permit, which the replicas agree on.
//   - The markers of internal topics can expire before their horizon (Plan.MarkerLeadMs).
//   - The first batch of each leader epoch and the last of each segment remain, even if only as a
//     header without records. A follower then learns the true epoch history, and a swap file covers
//     all the segments that it replaces. The last batch of a pass remains too, as in Kafka.
//   - A segment that would not change is not written.
//   - Segments are merged by their cleaned size, so one pass is enough.
//   - A key takes 16 bytes of the map, not 24, and the map exists only during a pass.
//
// Start reading at Clean in pass.go; retain.go has the rules.
package cleaner
