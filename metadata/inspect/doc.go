// Package inspect reads the metadata log of a klamm or Kafka node, which may be running.
//
// A Source is such a log with its checkpoints: Files and FileSet read files, and package admin
// reads a node over the network. ReadImage builds the image at the log end, or at an earlier
// offset or time. Show prints it as a tree, and ShowDiff compares two. ReadHistory lists an
// object's changes with their causes, and ReadExplanation describes the state of partitions.
// All of these omit passwords, and trees also omit the keys of credentials. A Timeline keeps
// the recent changes in memory, for a program that asks repeatedly.
//
// Dump prints segments and snapshots in the format of kafka-dump-log, as JSON, as one line of text
// per record, or as a summary. It reads files, or a Copy that Download takes of a node's log.
// ReadSnapshot returns a state that can be saved as a checkpoint. LoadQuorum needs files, and
// returns a node's epoch, vote, voters and log end.
//
// Text shows enums, versions and times as words (words.go). JSON keeps the records' numbers.
//
// The package never writes to a node's files, and needs no index. Its only lock is Bolt's, while it
// reads a stopped node's Raft store. A partly written batch at the end of the last segment is
// reported, but is not an error; damage.go distinguishes such a batch from corruption.
//
// Start reading at source.go, then state.go, tree.go and history.go.
package inspect
