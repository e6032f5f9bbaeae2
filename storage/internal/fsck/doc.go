// Package fsck compares the files of one replica's directory with its batches, and rebuilds
// the derived ones. It reads each batch once, through a view on which an interrupted
// compaction is finished, and writes only in Repair.
//
// Package storage finds the replicas and predicts the start. Start reading at replica.go.
package fsck
