package storage

import (
	"time"
)

// StartControl controls the log start offset of one replica. Only a partition's leader decides that
// offset. A log acts as a leader until Follow is called.
type StartControl struct{ log *Log }

// StartControl returns the controls of the log start offset.
func (l *Log) StartControl() StartControl { return StartControl{l} }

// StartComparison names the leader's offset that a follower's log start offset must not exceed.
type StartComparison int8

const (
	// StartConfirmed means that a leader has decided the offset.
	StartConfirmed StartComparison = iota
	// CompareWithLeaderStart is for an offset that Kafka or an earlier release may have raised by its
	// own retention.
	CompareWithLeaderStart
	// CompareWithLeaderLocalStart is for an offset that has risen to the follower's first local record,
	// because tiering was turned off. The leader's offset rises likewise, but perhaps a moment later.
	CompareWithLeaderLocalStart
)

// StartWatcher is the replica that leads with a log.
type StartWatcher interface {
	// LogStartRaised is called without the log's locks, after retention has raised the offset.
	LogStartRaised()
}

// Lead lets retention raise the log start offset. The watcher may be nil. Lead fails if the log lacks
// its first records and cannot list them as missing.
func (c StartControl) Lead(watcher StartWatcher) error {
	l := c.log
	l.mu.Lock()
	l.start.follows, l.start.unconfirmed, l.start.leader = false, false, watcher
	if l.releasedLocked() { // waiting for a replica that has them would stop the readers
		l.decideStartLocked(l.missingStartEndLocked())
	}
	l.mu.Unlock()
	// A full volume must not keep the replica from leading. The next election tries again.
	if err := l.maybeShrinkSkipped(); err != nil && !isFull(err) {
		return err
	}
	return l.settleStart()
}

// Follow leaves the log start offset to another replica. Retention then removes records only to free
// a volume that is short of space, and the log remembers that it lacks them.
func (c StartControl) Follow() {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	c.log.start.follows, c.log.start.leader = true, nil
}

// Decided returns the log start offset that a leader has decided, and what it has yet to be compared
// with. The log may begin later.
func (c StartControl) Decided() (offset int64, pending StartComparison) {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.start.unconfirmed:
	case l.releasedLocked():
		pending = CompareWithLeaderLocalStart
	default:
		pending = CompareWithLeaderStart
	}
	return l.decidedStartLocked(), pending
}

// Confirm compares an unconfirmed offset with the leader's, and moves it back if that is lower. The
// records that the log lacks from there on are listed as damage, for a repair.
func (c StartControl) Confirm(leaderStart int64) error {
	l := c.log
	l.mu.Lock()
	lower := l.start.unconfirmed && leaderStart >= 0 && leaderStart < l.decidedStartLocked()
	if lower {
		l.start.dropped = &droppedPrefix{from: leaderStart, newestMs: unknownAge}
	}
	l.start.unconfirmed = false
	l.mu.Unlock()
	if !lower {
		return nil
	}
	if err := l.maybeSettleStart(); err != nil {
		return err
	}
	return l.SaveLogStart()
}

// AgeTime returns the time against which retention measures the age of records.
func (c StartControl) AgeTime() time.Time { return c.log.ageTime() }

// SetAgeClock replaces the wall clock for the deletion by age, except on volumes that are short of
// space. It must be called before the store runs.
func (s *Store) SetAgeClock(now func() time.Time) { s.ageClock = now }
