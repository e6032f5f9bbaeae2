// Package snapshot stores the metadata below one offset in Kafka's checkpoint files.
//
// A checkpoint is a sequence of record batches from offset 0, all with the epoch of the
// last record that it covers:
//
//	control batch    SnapshotHeader, and with kraft.version 1 KRaftVersion, Voters
//	metadata batches the records that rebuild the image, metadata.version first
//	control batch    SnapshotFooter
//
// Its name is <end offset, 20 digits>-<epoch, 10 digits>.checkpoint. Timestamps come
// from the last record, so every node writes the same bytes for the same state. The
// checkpoint named 0-0 instead holds the bootstrap records for the first leader
// (WriteBootstrap).
//
// Store implements raftlog.SnapshotStore. It keeps Raft's index, term and membership in a separate
// file, the sidecar, which is named after the index. A checkpoint is written to a temporary file,
// verified, made read-only, synced and renamed; the sidecar follows. So every sidecar has its
// checkpoint, and Raft ignores a checkpoint without one. Two sidecars share a checkpoint if Raft
// appended only its own entries between them. A valid checkpoint is never rewritten. Some old
// checkpoints stay for the metadata history (retention.go).
//
// A snapshot sent to a Raft peer starts with a preamble, from which the peer derives
// the file's name:
//
//	0  magic   4 bytes  "kmcp"
//	4  version uint16   1
//	6  epoch   int32
//	10 offset  int64    first offset not contained
//
// A Store starts no goroutines and is safe for concurrent use. Start reading at Encode,
// then Store.
package snapshot
