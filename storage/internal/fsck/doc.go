// Package fsck compares the files of one replica's directory with its batches, and rebuilds the
// files that are derived from the batches. It reads each batch once, through a view of the
// directory in which an interrupted compaction appears finished. It writes only in Repair.
//
// Package storage finds the replicas and predicts what the next startup would do with them. Start
// reading at replica.go.
package fsck
