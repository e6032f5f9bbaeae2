package storage

// A follower can drop records that its leader still has (decided_start.go). The leader epoch checkpoint is then all
// that the next start knows of them, and it must be right for two reasons:
//   - Its first entry confirms that the log begins before its first segment. Without the file, this replica would
//     count as intact, and as a leader it would make its followers delete those records.
//   - No batch is left to correct a stale entry. As a leader, this replica would make its followers truncate
//     the records that it has to fetch again.
//
// So a follower saves the epochs before it removes dropped records, or as soon as the removal has made room. It keeps
// the checkpoint on a full volume.

// hasUnsavedDroppedEpochsLocked reports whether the checkpoint is stale for the dropped records.
// Logs that agree on the epoch at an offset agree on all before it (KIP-101).
func (l *Log) hasUnsavedDroppedEpochsLocked() bool {
	return l.decidedStartLocked() < l.logStart && l.epochs.IsCorrected(l.logStart-1)
}

// saveDroppedEpochs saves the leader epochs of the dropped records, unless a flush has done so. The caller holds syncing.
func (l *Log) saveDroppedEpochs() error {
	return l.saveEpochsIf(l.hasUnsavedDroppedEpochsLocked)
}

// inheritDroppedEpochs gives a future replica the leader epochs of the records that it could not copy, and saves them.
func (l *Log) inheritDroppedEpochs(source *Log) error {
	history := source.Epochs()
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	l.adoptEpochsLocked(history, l.decidedStartLocked(), l.logStart)
	l.mu.Unlock()
	return l.saveDroppedEpochs()
}
