// Package replay turns committed Raft entries into the metadata log and into images,
// which it publishes to subscribers.
//
// Replayer is the raftlog.StateMachine. For each entry, it:
//
//  1. skips the batch if its epoch is not the entry's term, because it was decided
//     on a stale image;
//  2. assigns the next offset, which depends only on the entries before it;
//  3. replays the records into a metadata.Delta;
//  4. appends the batch to __cluster_metadata-0, a storage.Log;
//  5. stores the new image and passes it to each subscriber.
//
// The records of a metadata transaction are published together, or dropped if it
// aborts. An entry that cannot be applied stops the node, which must not serve partial
// state.
//
// A voter's log holds only committed batches, so New publishes the newest snapshot and
// the log after it without waiting for Raft. Raft then delivers its entries again. An entry that is
// already in the log must match in offset, epoch, size and CRC; the other entries are appended. A
// Restore of a snapshot that ends within the log changes nothing. A Restore of a snapshot beyond
// the log end replaces log and image, and subscribers get the difference as one delta. The log is
// synced before a snapshot completes and after a change of the voters. It is not synced per entry,
// because Raft can deliver again the entries that a power loss removes.
//
// On an observer, metadata/follower calls Append, Truncate and Install, and the log may
// hold uncommitted records. New then publishes only the snapshot, and Advance replays
// up to the leader's high watermark (observe.go).
//
// History wraps a Replayer for a follower. It remembers the committed offset across
// restarts, and refuses a leader that would discard committed records (history.go). The
// NoOpRecords at the end of the log do not count as committed for this check, on voters too. A
// cluster can therefore start from copies of its volumes that differ only in those records
// (idle.go).
//
// Subscribers run on the goroutine of Raft, of the follower or of Subscribe. Lock
// order: applyMu, which serializes the sources of records, then mu, which is held
// during Publish. A subscriber must not wait for a disk or the network, call Subscribe or
// take applyMu. One delta can merge many changes, so a subscriber does not see every state.
//
// Start reading at Apply.
package replay
