// Package backup takes the cluster's recovery points. Package point has their format.
//
// The unfenced broker with the lowest ID coordinates a round in each interval (take.go). It sends each
// step to all brokers, and waits for their responses before the next (steps.go):
//
//	prepare   note the partitions that the broker leads, with their log start offsets and manifests
//	hold      pause the transaction coordinators, and list the producers in PrepareCommit
//	offsets   read the high watermarks of __consumer_offsets and __share_group_state
//	records   read those of all other partitions
//	release   resume the transaction coordinators
//	write     upload what the previous point lacks (plan.go, upload.go)
//	commit    read the new point, which the coordinator has written (assemble.go)
//
// No transaction begins or is decided while the high watermarks are read. So one that is open at a
// partition's end is committed exactly if its producer is listed. Offsets are read before the records
// that they refer to. After the release, the coordinator confirms all leader epochs with the controller.
//
// The cleaner stays below the newest point, so that the backup has every tombstone. A compacted log
// is copied again if that has failed, or if the copy has become too large (recopy.go).
//
// The coordinator also deletes the points that have expired or are thinned out (retention.go), reads
// back what the points need (audit.go, audit_tiered.go), reports what is damaged (faults.go), and
// records points that the bucket has lost (losses.go).
//
// Run owns one goroutine each for rounds, uploads, copies of compacted logs, collection and the audit.
// round.mu is taken before Service.mu, which is a leaf. Start reading at Service.take.
package backup
