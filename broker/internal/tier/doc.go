// Package tier moves the closed segments of tiered topics to a bucket, and reads them back
// (KIP-405). Package remote has the formats and the fencing, and package replica has the local logs.
// A store is one cluster's part of a bucket. In it, each partition has a manifest that lists its
// uploaded segments.
//
//	service.go    schedules each partition's tasks
//	lead.go       a leader compares its log with the manifest and collects garbage
//	retention.go  a leader applies retention.ms and retention.bytes, also while the bucket is unreachable
//	gap.go        a leader reports or closes a gap between the manifest and its local records
//	upload.go     a leader uploads segments and commits them to the manifest (upload_window.go)
//	offload.go    each replica deletes the local segments that it finds in the bucket
//	restart.go    a replica that is behind the bucket restarts its log after the uploaded records
//	borrowed.go   a restored partition uses its backup's segments, and then copies them
//	audit.go      a leader lists its objects and reads them back, at a limited rate (audit_budget.go)
//	faults.go     a leader reports missing or damaged objects, and uploads them again
//	delegate.go   a follower uploads again what its leader no longer has
//	conflict.go   a broker stops writing if another copy of the cluster has used the store
//	backup.go     provides what package backup needs, and delays deletions for the backup
//	bucket.go     checks that the bucket is reachable and is this cluster's
//	sweep.go      removes the objects of deleted topics
//	former.go     finds the objects of stores that the metadata no longer has
//	read.go       serves fetches from memory (cache.go), which download.go fills
//	lookup.go     finds offsets by time
//	requests.go   counts and limits the requests to the bucket
//
// No partition has a goroutine or timer. Run owns a scheduler, the check of the bucket, the sweep,
// the audit, and four queues whose workers exist only while they have work. Config.Concurrency has
// their sizes. A partition's tasks run one at a time.
//
// An upload passes five limits, in this order. Each responds to another signal:
//
//  1. The workers of Service.uploads bound the partitions that upload at once.
//  2. The UploadWindow follows this broker's link. It shrinks with each failed upload.
//  3. Service.uploadRate is the operator's limit of bytes per second, which the backup shares.
//  4. Service.indexing bounds the CPU time for reading a segment to build its index.
//  5. limitedStore follows the store's requests to slow down, and favours the reads of consumers.
//
// A turn waits for the first three before its tasks begin, so that a wait never delays the partition's retention.
//
// cache.mu is taken before a queue's lock, and all other mutexes are leaves. No mutex is held
// during a request to the bucket or a call to a replica.
//
// integration/oracle/differences.md lists the differences from Kafka. Start reading at Service.maintain.
package tier
