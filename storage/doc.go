// Package storage keeps logs of record batches on disk in Kafka's format, so klamm and Kafka can
// open each other's directories. It knows offsets, leader epochs and producers, but not replicas
// or requests.
//
// Log is one replica's log: segments, indexes, leader epochs and producer state. Dir is a log
// directory with its lock, identity and checkpoints. Store holds all logs of a node, and Cleaner
// compacts them. Package vfs is the file system. Segments and the producer state are in
// internal/logfile. Checkpoints, checks and the compaction rules are in storage/internal.
//
//	dir, err := storage.OpenDir(vfs.OS(), path, time.Now())
//	store, err := storage.OpenStore(ctx, vfs.OS(), []*storage.Dir{dir}, storage.DefaultStoreConfig(), log)
//	l, err := store.Create(tp, topicID, nil)
//	result, err := l.AppendAsLeader(batches, epoch, storage.AppendOptions{})
//	slice, err := l.Read(0, 1<<20, highWatermark, true) // send it, then slice.Release()
//
// An append sets the base offset and the leader epoch in the caller's buffer, and writes that buffer.
// A read copies nothing: a Slice refers to the file, and truncation or deletion never changes its bytes.
//
// An append does not sync. Files are synced only by Flush, by a truncation or a rename, and when a
// checkpoint or a resume point is written. A resume point is a synced position in the active segment, from
// which recovery can begin (resume_point.go). Two operations sync a whole volume instead of each file: a
// shutdown with many changed logs (store_close.go), and a flush of many logs that have reached
// flush.messages (flush_shared.go). An I/O error takes the log directory offline; a full volume (space.go)
// or a lack of descriptors does not.
//
// FlushedTo is the recovery point. After an unclean shutdown, recovery checks every batch from the last
// resume point, or else from the segment of the recovery point, and truncates at the first invalid batch. If
// that removes complete batches, they are kept in *.corrupt files and the log is Incomplete. A single corrupt
// batch, and damage below the recovery point, stay in place until they are repaired (damage.go, scrub.go,
// repair.go). A replica that cannot be opened does not affect the other replicas (unopened.go). Indexes and
// other files that are derived from the batches may be wrong if an earlier process has written them. They
// are checked at their first use, and rebuilt if necessary (reindex.go).
//
// In a tiered log, the log start offset can be below the first local segment (tiered.go). The type Export
// reads a range for an upload, and the type Blocks serves downloaded batches as slices.
//
// A Log has no goroutines. Store.Run flushes closed segments, takes resume points, writes checkpoints,
// applies retention, scrubs, and removes deleted logs. Lock order: Store.changing, Store.creating,
// longFlush.running, Log.confirming or Log.auditing, Log.syncing, Dir.checkpoint, Store.mu, Log.mu. Log.mu is
// held during an append's write, but not during the sync of an open log.
//
// Formats: batches of magic 2, and messages of magic 0 and 1, which are served and
// replicated unchanged; N.log, N.index, N.timeindex, N.txnindex, N.snapshot (version 1),
// leader-epoch-checkpoint (0), partition.metadata (0), the offset checkpoints (0),
// meta.properties (1, and 0 is read), .kafka_cleanshutdown (0), and klamm's own files, which
// internal/logfile/sidefile lists. klamm's own files are empty or hold JSON, except for its backup copies
// of Kafka's checkpoints.
//
// Differences from Kafka:
//   - Until a segment rolls, its index files have other names than Kafka's, and grow only at resume points.
//   - Files are neither memory-mapped nor preallocated.
//   - flush.ms counts from the append, not from a scheduler's next run.
//   - The leader decides the log start offset of a follower's log (decided_start.go). At startup, a
//     checkpointed log start offset is ignored if the other files contradict it (load_start.go).
//   - On a nearly full volume, a log with a retention limit rolls early. On a full volume,
//     retention also removes the beginning of a segment (trim.go).
//   - Recovery writes a producer snapshot only if it has taken long.
//   - The number of producer states is limited, and a new log requires sequence 0 (producer_limit.go).
//   - When a follower copies data in bulk, the Store evicts that data from the page cache unless a
//     consumer reads it (evict.go).
//   - Startup resolves a directory move that a crash has interrupted (future.go).
//
// Start reading at log.go, append.go and read.go; then load.go and recovery.go.
package storage
