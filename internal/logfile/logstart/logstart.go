// Package logstart connects a broker with the code in package storage that decides where a log
// begins. Only a partition's leader decides that. Package storage is public and exports no new
// names, so it offers these operations through the variables below, which it sets when it is linked.
package logstart

import "time"

// Log controls the log start offset of one replica. A log decides by itself until Follow is called.
type Log interface {
	// Lead lets retention raise the log start offset. It fails if the log lacks its first records
	// and cannot list them as missing.
	Lead(leader Leader) error
	// Follow leaves the log start offset to another replica. Retention then removes records only to
	// free a volume that is short of space, and the log remembers that it lacks them.
	Follow()
	// Decided returns the log start offset that a leader has decided, and what it has yet to be
	// compared with. The log may begin later.
	Decided() (offset int64, pending Comparison)
	// Confirm compares an unconfirmed offset with the leader's, and moves it back if that is lower. The
	// records that the log lacks from there on are listed as damage, for a repair.
	Confirm(leaderStart int64) error
	// AgeTime returns the time against which retention measures the age of records.
	AgeTime() time.Time
}

// Comparison names the leader's offset that a follower's log start offset must not exceed.
type Comparison int8

const (
	// Confirmed means that a leader has decided the offset.
	Confirmed Comparison = iota
	// LeaderStart is for an offset that Kafka or an earlier release may have raised by its own retention.
	LeaderStart
	// LeaderLocalStart is for an offset that has risen to the follower's first local record, because
	// tiering was turned off. The leader's rises to its own first one, but perhaps a moment later.
	LeaderLocalStart
)

// Leader is the replica that leads with a log.
type Leader interface {
	// LogStartRaised is called without the log's locks, after retention has raised the offset.
	LogStartRaised()
}

// StoredLog is a *storage.Log.
type StoredLog interface{ LocalLogStartOffset() int64 }

// Store is a *storage.Store.
type Store interface{ OpenFiles() int }

var (
	// Of returns the controls of a log.
	Of func(log StoredLog) Log
	// SetAgeClock replaces the wall clock for the deletion by age in a store, except on volumes that
	// are short of space. It must be called before the store runs.
	SetAgeClock func(store Store, now func() time.Time)
)
