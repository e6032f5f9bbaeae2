// Package tier moves the closed segments of tiered topics to a bucket, and reads them back
// (KIP-405). Package remote has the formats and the fencing, and package replica the local logs.
//
//	service.go    schedules each partition's tasks
//	lead.go       a leader compares its log with the manifest and collects garbage
//	retention.go  it applies the total retention, also without the bucket
//	gap.go        it reports or closes a gap between the manifest and its local records
//	upload.go     it uploads segments and commits them
//	offload.go    each replica deletes the local segments that it finds in the bucket
//	restart.go    a replica continues after the records that the bucket holds
//	borrowed.go   a restored partition uses its backup's segments, and then copies them
//	audit.go      leaders list their objects and read them back, under audit_budget.go
//	faults.go     they report what is missing or damaged, and upload it again
//	delegate.go   a follower uploads again what its leader no longer has
//	conflict.go   a broker stops if another copy of the cluster has used the store
//	backup.go     what package backup needs, and how it delays deletions
//	bucket.go     checks that the bucket is reachable and is this cluster's
//	sweep.go      removes the objects of deleted topics
//	former.go     finds the objects of stores that the metadata no longer has
//	read.go       serves fetches from memory (cache.go), which download.go fills
//	lookup.go     finds offsets by time
//	requests.go   counts and limits the requests
//
// No partition has a goroutine or timer. Run owns a scheduler, the check of the bucket, the sweep,
// the audit, and four queues whose workers exist only while they have work. A partition's tasks run one at a
// time. cache.mu is taken before a queue's lock, and all other mutexes are leaves. None is held
// during a request or a call to a replica.
//
// docs/reference/compatibility.md lists the differences from Kafka. Start reading at Service.maintain.
package tier
