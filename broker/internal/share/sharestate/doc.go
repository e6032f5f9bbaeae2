// Package sharestate is the share coordinator's state machine (KIP-932). It holds the durable
// state of the share partitions that belong to one partition of __share_group_state.
//
// The state of a share partition is a start offset, below which every record is done, and
// batches that give the delivery state of offsets above it. The group coordinator initializes
// and deletes it. The partition's leader reads it once and then writes changes. The state
// epoch fences writers from before a reset, and the leader epoch fences former leaders.
//
// The log has ShareSnapshot and ShareUpdate records in Kafka's format. It is not compacted.
// The machine writes a snapshot after a number of updates and for idle share partitions, and has
// the log deleted below the oldest snapshot that is still needed. Reads add barriers to the log
// (see package proof). A barrier counts as a change when the machine decides whether to write
// snapshots, because only a later snapshot lets the barrier be deleted.
//
// Differences from Kafka:
//   - Where batches overlap, Kafka keeps the one with the higher delivery count, so a delayed
//     release can undo an acceptance. Merge keeps the higher count and the later state.
//   - A repeated Initialize without a start offset changes nothing. Kafka erases the state.
//   - The state of a topic that was deleted while the shard was not loaded is removed too.
//
// Start reading at Request, then Machine.Handle.
package sharestate
