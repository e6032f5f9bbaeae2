// Package sharedsync lets the logs of a directory share one sync of their volume (syncfs), instead of
// syncing a file each. It knows only offsets and sizes, and never calls or locks a log.
//
// A Flusher belongs to a log directory, a Member to a log, and a Backlog to a volume.
//
//	member.Queue(end, size) // after the write of an append that must be synced
//	round := member.RoundFor(end)
//	round.Await() // without the log's locks; starts the sync if it is worth it
//	if member.SyncedTo() < end { /* the caller syncs its own file */ }
//
// A round stops taking appends before its sync begins, so it covers all that it has taken. It starts
// when a caller waits for it, and not at the first append, so that it covers whole requests.
//
// A sync of a volume also waits for everyone else's writes. No round starts while the broker has many
// of those (backlog.go). Other programs' writes show only as a slow sync. Its callers then stop
// waiting, and repeated slow syncs pause the sharing (backoff.go).
//
// Each sync has a goroutine, for which Flusher.Run waits. Lock order: the log's lock, Flusher.mu,
// Backlog.mu. Start reading at flusher.go.
package sharedsync
