// Package point defines how a backup is stored in a bucket, reads it, and decides what may be deleted.
// broker/internal/backup takes the recovery points, and broker/internal/restore loads them.
//
// Below the store ID, a bucket holds:
//
//	backup/points/T-PREVIOUS-BROKER.KIND.json.gz   a recovery point (point.go)
//	backup/data/TIME-EPOCH-N                       whole batches, a page of extents, or a metadata checkpoint
//	backup/released/TIME                           empty; an operator has ended the hold of that point, or accepted its loss
//	backup/suspect/TIME-EPOCH-N                    empty; an operator has found that data object damaged
//
// Times are in ms. T is 9999999999999 minus the point's time, so the newest point is listed first.
// KIND is "atomic" or "partial". EPOCH is the writer's broker epoch, and N counts its uploads.
//
// A point lists, for each partition, the extents of data objects that hold its batches. The older
// records of a tiered partition are in the segments that a manifest lists (package remote). So a
// restore reads one point, and no other. Small extents of many partitions share an object.
//
// Each point is derived from the one that PREVIOUS names, and adds only newer objects. An old object
// that a point lacks is therefore in none of its successors, which is what garbage collection
// (Collect) relies on. Two brokers that take points at once only cause a fork in the chain of points,
// so there is no fencing.
//
// Older points can be thinned out (thinning.go). Each point says which earlier points must still
// exist, so that a listing shows which points the bucket has lost (losses.go).
//
// Points and pages have version 1, and readers refuse any other. Start reading at Point.
package point
