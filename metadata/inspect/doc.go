// Package inspect reads the metadata log of a klamm or Kafka node, which may be running.
//
// A Source is such a log with its checkpoints: Files reads a directory, and package admin
// reads a node over the network. ReadImage builds the image at the log end, or at an earlier
// offset or time. Show prints it as a tree, and ShowDiff compares two. ReadHistory lists an
// object's changes with their causes, and ReadExplanation describes the state of partitions.
// All of these omit passwords, and trees also omit the keys of credentials. A Timeline keeps
// the recent changes in memory, for a program that asks repeatedly.
//
// Dump and LoadQuorum need files. Dump prints segments and snapshots in the format of
// kafka-dump-log, or as JSON. LoadQuorum returns a node's epoch, vote, voters and log end.
//
// The package only reads, and needs no index. Its only lock is Bolt's, while it reads a
// stopped node's Raft store. A partly written last batch is reported, but is not an error.
//
// Start reading at source.go, then state.go, tree.go and history.go.
package inspect
