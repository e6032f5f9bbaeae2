// Package storage keeps logs of record batches on disk in Kafka's format, so either
// broker opens the other's directories. It knows offsets, leader epochs and producers,
// but not replicas or requests.
//
// Log is one replica's log: segments, indexes, leader epochs and producer state. Dir
// is a log directory with its lock, identity and checkpoints. Store is all logs of a
// node. Cleaner compacts them. Package vfs is the file system. Segments and the producer
// state are in internal/logfile; checkpoints, checks and the compaction rules in storage/internal.
//
//	dir, err := storage.OpenDir(vfs.OS(), path, time.Now())
//	store, err := storage.OpenStore(ctx, vfs.OS(), []*storage.Dir{dir}, storage.DefaultStoreConfig(), log)
//	l, err := store.Create(tp, topicID, nil)
//	result, err := l.AppendAsLeader(batches, epoch, storage.AppendOptions{})
//	slice, err := l.Read(0, 1<<20, highWatermark, true) // send it, then slice.Release()
//
// An append sets base offset and leader epoch in the caller's bytes and writes them. A
// read copies nothing: a Slice refers to the file, and truncation or deletion never
// changes its bytes.
//
// Only Flush, resume points, truncation, renames and checkpoints sync. An I/O error takes the log
// directory offline; a full volume (space.go) or a lack of descriptors does not.
// A shutdown with many changed logs syncs their volume instead of each file (store_close.go).
// So do many logs that are due by flush.messages (flush_shared.go).
// FlushedTo is the recovery point. After an unclean shutdown, recovery checks every
// batch from the last resume point (resume_point.go), or else from the segment of the recovery
// point, and truncates at the first invalid one. If that removes complete batches,
// they are kept in *.corrupt files and the log is Incomplete. A single changed batch, and damage
// below the recovery point, stay in place until they are repaired (damage.go, scrub.go, repair.go).
// A replica that cannot be opened does not affect the others (unopened.go).
// Derived files from before the start are checked against the batches at their first use,
// and rebuilt if they are wrong (reindex.go).
//
// A tiered log begins before its first segment (tiered.go). Export reads a range for an upload,
// and Blocks serves downloaded batches as slices.
//
// A Log has no goroutines. Store.Run flushes closed segments, takes resume points, writes
// checkpoints, applies retention, scrubs, and removes deleted logs. Lock order: Store.changing, Store.creating,
// Log.confirming or Log.auditing, Log.syncing, Dir.checkpoint, Store.mu, Log.mu.
// Log.mu is held during an append's write, not a sync.
//
// Formats: batches of magic 2, and messages of magic 0 and 1, which are served and
// replicated unchanged; N.log, N.index, N.timeindex, N.txnindex, N.snapshot (version 1),
// leader-epoch-checkpoint (0), partition.metadata (0), the offset checkpoints (0),
// meta.properties (1, and 0 is read), .kafka_cleanshutdown (0), and klamm's own files, which
// internal/logfile/sidefile lists. Those with content are JSON, except for the copies of checkpoints.
//
// Differences from Kafka:
//   - The active segment's indexes have other names, and grow only at resume points.
//   - Files are neither memory-mapped nor preallocated.
//   - flush.ms counts from the append, not from a scheduler's next run.
//   - A follower's log leaves its start offset to the leader (decided_start.go), and a start
//     believes no checkpointed one that the other files contradict (load_start.go).
//   - On a nearly full volume, a log with a retention limit rolls early. On a full one,
//     retention also removes the beginning of a segment (trim.go).
//   - Only a long recovery writes a producer snapshot.
//   - Producer states are limited, and a new log requires sequence 0 (producer_limit.go).
//   - Unread data that a follower copies in bulk leaves the page cache (evict.go).
//   - Startup resolves a directory move that a crash has interrupted (future.go).
//
// Start reading at log.go, append.go and read.go; then load.go and recovery.go.
package storage
