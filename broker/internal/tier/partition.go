package tier

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// partition is a replica's state in tiered storage.
type partition struct {
	*replica.Partition
	storeID protocol.UUID
	folder  remote.Partition
	// redirected is set if a follower needs a committed manifest from this leader.
	redirected atomic.Bool
	chase      chase
	skip       atomic.Pointer[skipRequest]

	// running has a value while a task runs. Its size is 1.
	running chan struct{}
	// These belong to the running task.
	writer          *remote.Writer // of the last epoch in which this replica led
	attempts        attempts
	collectAt       time.Time
	lostManifestErr error // reports what the last collection has left to the operator
	comparedTo      int64 // the offset up to which the writer has compared the log with the manifest
	poll            poll
	lastLEO         int64 // at rollChecked
	rollChecked     time.Time

	mu     sync.Mutex
	cancel context.CancelFunc // of the running task, or nil
	// missed is set if the partition was due while a task ran.
	missed bool
	// manifest is the newest that this broker has seen, or nil. It may be uncommitted.
	manifest *remote.Manifest
	// currentIn is the last leader epoch in which this replica has read the manifest as the leader.
	currentIn    *protocol.LeaderEpoch
	failure      Failure
	waitingSince time.Time // for an upload that is due
	lost         lostRange
	faults       faults
	keepUntil    time.Time // of keepLocal
}

// lostRange is the last offset that could not be read because of a missing or damaged object.
type lostRange struct {
	offset int64
	err    error
}

func (t *partition) event(e *zerolog.Event) *zerolog.Event {
	return e.Str("topic", t.TopicPartition().Topic).Int32("partition", t.TopicPartition().Partition)
}

// begin starts a task, unless another task of the partition is running.
func (t *partition) begin(cancel context.CancelFunc) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case t.running <- struct{}{}:
		t.cancel, t.missed = cancel, false
		return true
	default:
		t.missed = true
		return false
	}
}

// beginNext starts a task as soon as the running task has ended, unless ctx ends first.
func (t *partition) beginNext(ctx context.Context, cancel context.CancelFunc) bool {
	select {
	case t.running <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cancel, t.missed = cancel, false
	return true
}

// end reports whether another task could not begin because this task ran.
func (t *partition) end() (missed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cancel = nil
	<-t.running
	return t.missed
}

// interrupt cancels the running task, which belongs to an earlier role.
func (t *partition) interrupt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failure = Failure{}
	if t.cancel != nil {
		t.cancel()
	}
}

func (t *partition) known() *remote.Manifest {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.manifest
}

// learn keeps a manifest unless a newer one is known, and returns the newest.
func (t *partition) learn(m *remote.Manifest) *remote.Manifest {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m != nil && (t.manifest == nil || t.manifest.ID.Before(m.ID)) {
		t.manifest = m
	}
	return t.manifest
}

// publish makes the writer's manifest known.
func (t *partition) publish() {
	t.learn(t.writer.Manifest)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.currentIn = &t.writer.Epoch
}

// isCurrent reports whether this replica has read the manifest as the leader of an epoch.
func (t *partition) isCurrent(epoch protocol.LeaderEpoch) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.currentIn != nil && *t.currentIn == epoch
}

func (t *partition) reload(ctx context.Context) (*remote.Manifest, error) {
	head, err := t.folder.Load(ctx, t.known())
	return t.learn(head.Manifest), err
}

// knownToLackRecords reports whether the known manifest supersedes a log.
func (t *partition) knownToLackRecords(l *storage.Log) bool {
	m, r := t.known(), remote.ReplicaOf(l)
	return m != nil && m.Match(r) < m.End && m.Supersedes(r)
}

// setFailure reports whether a run of failures begins.
func (t *partition) setFailure(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failure.Set(err)
}

func (t *partition) failing() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failure.Err != nil
}

func (t *partition) setWaiting(waiting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !waiting {
		t.waitingSince = time.Time{}
	} else if t.waitingSince.IsZero() {
		t.waitingSince = time.Now()
	}
}

func (t *partition) noteLost(offset int64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lost = lostRange{offset, err}
}

func (t *partition) noteIntact(b remote.Block) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.Base <= t.lost.offset && t.lost.offset < b.End {
		t.lost = lostRange{}
	}
}
