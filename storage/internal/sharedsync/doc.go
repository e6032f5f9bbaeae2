// Package sharedsync lets the logs of a directory share one sync of their volume (syncfs), instead of
// each log syncing its own file. It knows only offsets and sizes, and never calls or locks a log.
//
// A Flusher belongs to a log directory, a Member to a log, and a Backlog to a volume.
//
//	member.Queue(end, size) // after the write of an append that must be synced
//	round := member.RoundFor(end)
//	round.Await() // without the log's locks; starts the sync if it is worth it
//	if member.SyncedTo() < end { /* the caller syncs its own file */ }
//
// A round is one sync of the volume. It stops accepting appends before the sync begins, so the sync
// covers every append that the round has accepted. A round starts when a caller waits for it, and not
// at the first append, so that it covers whole requests.
//
// A sync of a volume also waits for all other unsynced writes to that volume. So no round starts
// while the broker itself has much unsynced data there (backlog.go). The writes of other programs can
// be noticed only as a slow sync. The callers then stop waiting for that sync, and repeated slow
// syncs pause the sharing (backoff.go).
//
// Each sync has a goroutine, for which Flusher.Run waits. Lock order: the log's lock, Flusher.mu,
// Backlog.mu. Start reading at flusher.go.
package sharedsync
