package storage

import (
	"cmp"
	"slices"
	"time"

	"github.com/klamm/klamm/storage/internal/sharedsync"
)

// An append that is due by flush.messages is queued for a sync of the whole volume, which Flush
// then starts or waits for. That sync holds no lock of any log, and can only raise the recovery point
// within the active segment. Whatever it has not covered, Flush syncs file by file.

// defaultSharedSyncLogs is the default of StoreConfig.SharedSyncLogs.
const defaultSharedSyncLogs = 8

// newSharedFlushers returns a flusher for each directory whose volume can be synced.
func (s *Store) newSharedFlushers() map[*Dir]*sharedsync.Flusher {
	flushers := map[*Dir]*sharedsync.Flusher{}
	backlogs := make([]sharedsync.Backlog, len(s.dirs))
	for _, d := range s.dirs {
		if d.volume == nil {
			continue
		}
		firstOnVolume := slices.IndexFunc(s.dirs, func(other *Dir) bool { return other == d || d.volume.Contains(other.path) })
		flushers[d] = sharedsync.New(sharedsync.Config{
			Sync:    func() error { return s.syncVolume(d) },
			MinLogs: cmp.Or(s.cfg.SharedSyncLogs, defaultSharedSyncLogs),
			Backlog: &backlogs[firstOnVolume],
			Paused: func(took, pause time.Duration) {
				s.log.Info().Str("path", d.path).Dur("took", took).Dur("pause", pause).
					Msg("syncs of the file system are slow; syncing each log separately for a while")
			},
		})
	}
	return flushers
}

// syncVolume fails no log, because syncfs does not say which file has lost a write. That may even be another program's,
// from before the start. Each log's own sync tells, but a later syncfs would not, so there is none.
func (s *Store) syncVolume(d *Dir) error {
	if err := d.volumeErr.Load(); err != nil {
		return *err
	}
	err := d.volume.Sync()
	if err != nil {
		d.volumeErr.Store(&err)
		s.log.Warn().Err(err).Str("path", d.path).Msg("a write to the file system has failed; syncing each log separately until a restart")
	}
	return err
}

// awaitSharedSync waits for the shared sync that can raise the recovery point to an offset, if there is one.
func (l *Log) awaitSharedSync(upTo int64) {
	if l.opts.sharedFlusher == nil {
		return
	}
	l.mu.Lock()
	upTo = min(upTo, l.leo)
	round := l.shared.RoundFor(upTo)
	useful := l.flushedTo < upTo && l.onlyRecordsUnsyncedLocked()
	l.mu.Unlock()
	if useful && round != nil {
		round.Await()
	}
}

// adoptSharedSync raises the recovery point to what the shared syncs have covered. The caller holds
// syncing.records.
func (l *Log) adoptSharedSync() {
	l.mu.Lock()
	syncedTo, active := l.shared.SyncedTo(), l.activeLocked()
	file := active.File
	covered := syncedTo > l.flushedTo && file != nil && l.parentSynced && l.onlyRecordsUnsyncedLocked()
	l.mu.Unlock()
	if !covered || (file != l.fileOnVolume && !l.owner.volumeContains(l.path, active.Base)) {
		return
	}
	l.fileOnVolume = file
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raiseRecoveryPointLocked(syncedTo)
}
