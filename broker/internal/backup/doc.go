// Package backup takes the cluster's recovery points. Package point has their format.
//
// The unfenced broker with the lowest ID coordinates a round in each interval (take.go). It sends each
// step to all brokers, and waits for their responses before the next (steps.go):
//
//	prepare   note the partitions that the broker leads, with their log start offsets and manifests
//	hold      pause the transaction coordinators, and list the producers in PrepareCommit
//	offsets   read the high watermarks of __consumer_offsets and __share_group_state
//	records   read the high watermarks of all other partitions
//	release   resume the transaction coordinators
//	write     upload what the previous point lacks (plan.go, upload.go)
//	commit    read the new point, which the coordinator has written (assemble.go)
//
// No transaction begins or is decided while the high watermarks are read. So a transaction that is
// still open at a partition's high watermark counts as committed if and only if the hold step has
// listed its producer. Group offsets are read before the records that they refer to. After the release
// step, the coordinating broker confirms all leader epochs with the controller.
//
// The log cleaner compacts only the offsets that the newest point covers, so that the backup has every
// tombstone. A compacted log is copied again as a whole if the cleaner has nevertheless removed
// records that the backup lacks, or if the log's copy in the backup has become too large (recopy.go).
//
// The coordinating broker also deletes the points that have expired or are thinned out (retention.go),
// reads back the objects that the points need (audit.go, audit_tiered.go), reports what is damaged
// (faults.go), and records points that the bucket has lost (losses.go).
//
// Run owns one goroutine each for rounds, uploads, copies of compacted logs, garbage collection and
// the audit. round.mu is taken before Service.mu, which is a leaf. Start reading at Service.take.
package backup
