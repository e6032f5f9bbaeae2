package replica

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
)

// With flush.messages, only synced records count as replicated. unflushedFrom limits the leader's
// own position until the appender has called Flush. A follower calls FlushFollowed before its next
// fetch, because that reports its position. A new leader first flushes the records that no request
// waits for: those that it fetched as a follower or found in recovery (Manager.change).

// flushDueLocked reports whether the unsynced records have reached flush.messages.
func (p *Partition) flushDueLocked() bool {
	unsynced := p.log.LEO() - p.log.FlushedTo()
	return unsynced > 0 && unsynced >= p.config.Log.FlushMessages && p.config.Log.FlushMessages > 0
}

// joinFlushDueLocked reports whether this follower must sync because its next fetch may make it a
// candidate for the ISR during a reassignment. A power loss would otherwise take its copy of records
// that the replaced replica had synced long ago. That does not hold for the records that follow, and
// producers would wait for further syncs.
func (p *Partition) joinFlushDueLocked() bool {
	if !clusterstate.IsReassigning(p.state) || p.following.joinSynced || slices.Contains(p.isr.committed, p.local) {
		return false
	}
	leo := p.log.LEO()
	return leo > p.log.FlushedTo() && leo >= p.following.leaderHighWatermark
}

// beginLeadingLocked keeps a new leader's unsynced records from counting as replicated.
func (p *Partition) beginLeadingLocked() {
	if p.flushDueLocked() {
		p.leading.unflushedFrom, p.leading.unflushedTo = p.log.FlushedTo(), p.log.LEO()
	}
}

// unflushed returns the offset up to which this leader must sync, and whether a sync is due.
func (p *Partition) unflushed() (end int64, due bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leading.unflushedTo, p.role == roleLeader && p.leading.unflushedFrom != Never
}

// Flush syncs the log up to the end of an append, which then counts as replicated here. Concurrent
// calls share a sync.
func (p *Partition) Flush(a Appended) error { return p.flush(a.LastOffset + 1) }

// flush is a sync that an acknowledgement waits for. Only such a sync can count as a hanging disk. A flush of many
// segments can take any time on a healthy disk, so each of its files counts as a write of its own.
func (p *Partition) flush(end int64) error {
	pending := p.writes.begin()
	defer func() { pending.Add(-1) }()
	p.mu.Lock()
	disk := p.log.local()
	p.mu.Unlock()
	if disk != nil {
		stop := disk.WatchLongFlush(func() {
			pending.Add(-1)
			pending = p.writes.begin()
		})
		defer stop()
	}
	return p.sync(end)
}

func (p *Partition) sync(end int64) error {
	p.mu.Lock()
	log := p.log
	p.mu.Unlock()
	err := log.Flush(end)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log.local() != log.local() {
		return nil // a move has synced the records in the new directory, and may have closed this log
	}
	if err != nil {
		return fmt.Errorf("flush %s up to %d: %w", p.tp, end, err)
	}
	if p.leading.unflushedFrom == Never {
		return nil // another request's flush covered it, or the leadership is over
	}
	if flushed := log.FlushedTo(); flushed >= p.leading.unflushedTo {
		p.leading.unflushedFrom = Never
	} else {
		p.leading.unflushedFrom = max(p.leading.unflushedFrom, flushed)
	}
	if p.role == roleLeader {
		p.advanceLocked()
	}
	return nil
}

// FollowedDue reports whether a follower must call FlushFollowed before it reports its position to
// the leader.
func (p *Partition) FollowedDue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleFollower {
		return false
	}
	return p.flushDueLocked() || p.joinFlushDueLocked() || p.following.unsavedStart > 0
}

// FlushFollowed syncs the follower's records up to a position, if flush.messages or a reassignment
// requires it. It also saves a new log start offset, for which a DeleteRecords request may be waiting.
func (p *Partition) FlushFollowed(at Position) error {
	p.mu.Lock()
	records, joins, start := p.flushDueLocked(), p.joinFlushDueLocked(), p.following.unsavedStart
	sync := p.sync
	if slices.Contains(p.isr.committed, p.local) {
		sync = p.flush
	}
	p.mu.Unlock()
	if start > 0 {
		if err := p.SaveDeletion(); err != nil {
			return err
		}
		p.mu.Lock()
		if p.following.unsavedStart == start {
			p.following.unsavedStart = 0
		}
		p.mu.Unlock()
	}
	if !records && !joins {
		return nil
	}
	if err := sync(at.Offset); err != nil || !joins {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Before the first response, and below the minimum ISR, the high watermark does not show what remains to be copied.
	p.following.joinSynced = p.following.leaderHighWatermark > 0 && len(p.isr.committed) >= p.minInSyncLocked()
	return nil
}
