// Package inspect reads the metadata directory of a klamm or Kafka node, which may be
// running.
//
// Dump prints segments and snapshots in the format of kafka-dump-log, or as JSON. Load
// builds the image at the log end, or at an earlier offset or time. Show prints it as a
// tree, and ShowDiff compares two. ShowHistory lists an object's changes with their
// causes, and Explain describes a partition's state. These four omit passwords, and
// trees also omit the keys of credentials. LoadQuorum returns a node's epoch, vote,
// voters and log end.
//
// The package only reads files, and needs no index. Its only lock is Bolt's, while it
// reads a stopped node's Raft store. A partly written last batch is reported, but is
// not an error.
//
// Start reading at Dump, then Load, Tree, LoadHistory and LoadQuorum.
package inspect
