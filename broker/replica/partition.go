package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// role is this broker's role for a partition.
type role int8

const (
	// roleNone means that the replica has no role yet, or that its log could not be opened.
	roleNone role = iota
	roleLeader
	roleFollower
	// roleDeleted is final. If the partition is assigned again, it gets a new Partition.
	roleDeleted
)

// Partition is the replica of one partition on this broker. It is safe for concurrent use.
//
// A feature adds no field unless an append or a read needs it. It keeps its state in its own type,
// and works on a snapshot such as TierState.
type Partition struct {
	tp      protocol.TopicPartition
	topicID protocol.UUID
	local   protocol.NodeID
	events  events
	traffic *Traffic       // of the topic, never nil
	writes  *pendingWrites // shared with other partitions, never nil
	tier    Tier           // nil without remote storage
	// remoteWakeups counts the calls of WakeRemoteReaders. It changes under mu.
	remoteWakeups atomic.Int64

	// mu guards everything below. An append holds it, so the role cannot change during one. A read
	// copies the state that it needs under mu, and then reads without it. Lock order: Partition.mu
	// → storage.Log.mu.
	mu          sync.Mutex
	role        role
	err         error // why there is no log, while role is roleNone or roleDeleted
	log         partitionLog
	config      *TopicConfig
	waiters     waiterList
	move        *move // nil unless the log is moving to another directory
	truncations int   // how often the log was truncated
	// rewritten is set while rewriteLocked has released mu, and is closed afterwards.
	rewritten chan struct{}

	// state is the partition in the last image that become has applied. It is never modified.
	state         *metadata.Partition
	isr           isrState
	highWatermark int64
	leading       leaderState
	following     followerState
}

// noState is the state of a replica before its first image.
var noState = &metadata.Partition{Leader: protocol.NoNode, LeaderEpoch: -1, PartitionEpoch: -1}

// leaderState is the part of a Partition that matters while the replica is the leader.
type leaderState struct {
	// since is the leader epoch since which this broker has led continuously. Records that were
	// appended earlier may have been truncated.
	since protocol.LeaderEpoch
	// from is the LEO at the start of that leadership.
	from int64
	// epochStart is the LEO at which the current leader epoch began.
	epochStart int64
	followers  []follower // the other replicas
	// unflushedFrom is the first offset that must be synced before it counts as replicated here, or
	// Never. unflushedTo is the end of the last append that required a sync (flush.messages).
	unflushedFrom, unflushedTo int64
	// acknowledgedTo is the end of the last append with acks=1 or acks=0. If the replica is replaced while it is
	// alone in the ISR, it keeps the value until it has compared its log with the new leader's.
	acknowledgedTo int64
	// recoveredTo is the LEO at which the replica became leader, if it has not followed a leader since the broker's
	// start. An earlier process may have acknowledged any record below it.
	recoveredTo int64
	// backlog is nil until a possible successor first lacks an acknowledged record, or there is an ELR (backlog.go).
	backlog *backlog
	// awaitsManifest is set from the election of a tiered leader until its log has been compared
	// with remote storage, and completed from there. replacingLog is set during LeadAfter.
	awaitsManifest, replacingLog bool
}

// reset is called whenever the replica begins to follow a leader. It keeps awaitsManifest, because the
// log may still lack uploaded records when the replica is elected again.
func (s *leaderState) reset() {
	s.followers = nil
	// The replica's appends may now be truncated, so a sync may never reach their end.
	s.unflushedFrom, s.unflushedTo = Never, 0
}

// followerState is the part of a Partition that matters while the replica is a follower.
type followerState struct {
	// leaderHighWatermark is the high watermark in the last fetch response.
	leaderHighWatermark int64
	// hasBacklog is set if that response has left this follower behind.
	hasBacklog bool
	// appendFailed is set if the last append as a follower failed.
	appendFailed bool
	// joinSynced is set once this replica has synced its copy in order to join the ISR.
	joinSynced bool
	// damagedSince is when this replica, which a reassignment is adding, began to wait for a repair.
	damagedSince time.Time
	// unsavedStart is the log start offset that the leader has sent, until it is durable; then 0.
	unsavedStart int64
	// matchedIn is the last leader epoch in which this log was found to be a prefix of the
	// leader's, or -1.
	matchedIn protocol.LeaderEpoch
	kept      keptRange
}

// reset is called whenever the replica begins to follow a leader. The other fields describe the local
// log, which is the same under the new leader.
func (s *followerState) reset() {
	s.leaderHighWatermark = 0 // the new leader's can be lower
	s.joinSynced = false
}

func newPartition(tp protocol.TopicPartition, topicID protocol.UUID, local protocol.NodeID, config *TopicConfig, events events) *Partition {
	p := &Partition{
		tp: tp, topicID: topicID, local: local, config: config, events: events, traffic: new(Traffic), writes: new(pendingWrites),
		state:     noState,
		leading:   leaderState{since: -1, unflushedFrom: Never},
		following: followerState{matchedIn: -1},
	}
	p.waiters.init()
	return p
}

// TopicPartition returns the partition's name.
func (p *Partition) TopicPartition() protocol.TopicPartition { return p.tp }

// TopicID returns the ID of the partition's topic.
func (p *Partition) TopicID() protocol.UUID { return p.topicID }

func (p *Partition) key() partitionKey { return partitionKey{p.topicID, p.tp.Partition} }

// Config returns the topic's current configuration, which is never modified.
func (p *Partition) Config() *TopicConfig {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.config
}

// HighWatermark returns the high watermark that this replica knows, for the checkpoint. ok is false
// if the replica is offline.
func (p *Partition) HighWatermark() (offset int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.highWatermark, p.role == roleLeader || p.role == roleFollower
}

// checkRoleLocked returns an error unless this replica is the leader. currentEpoch is the leader
// epoch in the request, or −1 to skip that check.
func (p *Partition) checkRoleLocked(currentEpoch protocol.LeaderEpoch) error {
	switch {
	case p.role == roleNone && p.err != nil:
		return fmt.Errorf("%s is offline on this broker: %w", p.tp, protocol.ErrKafkaStorageError)
	case currentEpoch >= 0 && currentEpoch < p.state.LeaderEpoch:
		return protocol.ErrFencedLeaderEpoch
	case currentEpoch >= 0 && currentEpoch > p.state.LeaderEpoch:
		return protocol.ErrUnknownLeaderEpoch
	case p.role != roleLeader, p.logMayChangeLocked():
		return protocol.ErrNotLeaderForPartition
	}
	return nil
}

// checkReaderLocked is checkRoleLocked for a read. With followerToo, it also accepts a follower.
func (p *Partition) checkReaderLocked(currentEpoch protocol.LeaderEpoch, followerToo bool) error {
	if p.role == roleDeleted {
		return p.err
	}
	err := p.checkRoleLocked(currentEpoch)
	if followerToo && p.role == roleFollower && errors.Is(err, protocol.ErrNotLeaderForPartition) {
		return nil
	}
	return err
}

// localState returns the state that the next image is compared with.
func (p *Partition) localState() localState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return localState{hosted: true, leaderEpoch: p.state.LeaderEpoch, partitionEpoch: p.state.PartitionEpoch}
}

// hasOpened reports whether the partition has a log.
func (p *Partition) hasOpened() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log != nil
}

// openLog returns the partition's log, opening it the first time.
func (p *Partition) openLog(store Store, after *metadata.Partition) (partitionLog, int64, error) {
	p.mu.Lock()
	log, config := p.log, p.config
	p.mu.Unlock()
	switch {
	case config.Refusal != nil:
		return nil, 0, config.Refusal
	case log != nil:
		return log, 0, nil
	}
	opened, checkpointed, err := store.Open(p.tp, p.topicID, assignedDirectory(after, p.local), config)
	if err != nil {
		return nil, 0, err
	}
	return resolveLog(opened), checkpointed, nil
}

// become applies the partition's state in an image, and assumes the role that act names.
// checkpointed is the high watermark that was known when log was opened. It does nothing and returns
// false while the log is being rewritten.
func (p *Partition) become(after *metadata.Partition, act action, log partitionLog, checkpointed int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rewritten != nil {
		return false
	}
	p.assertTransitionLocked(after, act)
	if p.log == nil {
		p.log, p.err = log, nil
		// A checkpoint may be older than the log start, or newer than what a
		// crash left of the log.
		p.highWatermark = min(max(checkpointed, localStart(log)), log.LEO())
	}
	wasLeader := p.role == roleLeader
	if wasLeader && act == actionFollow && p.isr.maximalSize() > 1 {
		p.leading.acknowledgedTo = 0 // An ordinary failover may discard the records in flight.
	}
	if act == actionLead && p.following.matchedIn < 0 {
		p.leading.recoveredTo = p.log.LEO()
	}
	unclean := p.uncleanLocked(after)
	p.setStateLocked(after)
	if err := dirErr(p.log); err != nil {
		p.failLocked(err) // it stays offline until the metadata assigns it elsewhere
		return true
	}
	switch act {
	case actionLead:
		// The election can raise the log start offset. A follower must adopt that offset before it joins the ISR, but
		// does so only up to the high watermark, which may be waiting for this follower.
		p.highWatermark = max(p.highWatermark, min(p.log.LogStartOffset(), p.log.LEO()))
		p.leading.epochStart = p.log.LEO()
		p.log.AssignEpoch(p.state.LeaderEpoch, p.leading.epochStart)
		if unclean {
			p.events.electedUncleanly(p.tp, p.state.LeaderEpoch, p.leading.epochStart)
		}
		if !wasLeader {
			p.leading.since, p.leading.from = p.state.LeaderEpoch, p.leading.epochStart
		}
		p.beginLeadingLocked()
		p.beginFollowersLocked(time.Now())
		p.role = roleLeader
		// Requests that were parked at the follower, or under the old epoch, must check again.
		p.waiters.wakeAll()
	case actionFollow:
		p.role = roleFollower
		p.leading.reset()
		p.following.reset()
		p.updateBacklogLocked()
		p.waiters.wakeAll()
	case actionUpdate:
		p.waiters.wakeWatches() // the ISR may have changed
		p.wakeDeletionsLocked()
	default:
		panic(fmt.Sprintf("replica: %s cannot %s", p.tp, act))
	}
	if p.role == roleLeader {
		p.advanceLocked()
	}
	p.assertHighWatermarkLocked()
	return true
}

// beginFollowersLocked resets the followers' states for a new leader epoch. ISR members count as
// caught up now, so they have the full lag time to fetch.
func (p *Partition) beginFollowersLocked(now time.Time) {
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		*f = follower{id: f.id, leo: unknownLEO, epoch: -1, completeAt: f.completeAt}
		if slices.Contains(p.isr.committed, f.id) {
			f.caughtUp = now
		}
	}
}

// setStateLocked applies the partition's state in an image. It keeps what it knows of the followers that
// remain assigned.
func (p *Partition) setStateLocked(after *metadata.Partition) {
	known := p.leading.followers
	p.leading.followers = make([]follower, 0, max(0, len(after.Replicas)-1))
	for _, id := range after.Replicas {
		if id == p.local {
			continue
		}
		next := follower{id: id, leo: unknownLEO, epoch: -1}
		for _, f := range known {
			if f.id == id {
				next = f
			}
		}
		if slices.Contains(after.ISR, id) {
			next.loss = protocol.Loss{} // the controller has recorded it
			next.endCandidacy()
		}
		p.leading.followers = append(p.leading.followers, next)
	}
	p.state, p.isr = after, isrState{committed: after.ISR}
	if isInSync(after, p.local) {
		p.following.matchedIn, p.following.joinSynced = after.LeaderEpoch, false
	}
}

// advanceLocked advances the high watermark if possible, and wakes the requests that wait for it or
// for the LEO.
func (p *Partition) advanceLocked() {
	leo, previous := p.log.LEO(), p.highWatermark
	p.highWatermark = nextHighWatermark(watermarkInput{
		current:   p.highWatermark,
		leaderLEO: min(leo, p.leading.unflushedFrom),
		isr:       p.isr,
		followers: p.leading.followers,
		minInSync: p.minInSyncLocked(),
	})
	p.assertAdvanceLocked(previous)
	p.updateBacklogLocked()
	if !p.waiters.empty() {
		p.waiters.wake(p.highWatermark, leo)
	}
}

func (p *Partition) setConfig(config *TopicConfig) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.config, p.leading.awaitsManifest = config, p.leading.awaitsManifest && config.Log.Tiered
	if p.role == roleLeader {
		p.advanceLocked() // min.insync.replicas may be lower now
	}
}

// fail takes the partition offline because its log cannot be used.
func (p *Partition) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failLocked(err)
}

func (p *Partition) failLocked(err error) {
	p.role, p.err = roleNone, err
	p.updateBacklogLocked()
	p.waiters.wakeAll()
}

// stop removes the replica from service and wakes the waiting requests. Fetches then
// fail with reason.
func (p *Partition) stop(reason protocol.Error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.role, p.err = roleDeleted, reason
	p.updateBacklogLocked()
	p.waiters.wakeAll()
}

// endsWaitLocked reports whether an entry's condition holds, or this replica can no longer serve its request.
func (p *Partition) endsWaitLocked(at *waitEntry) bool {
	serves := p.role == roleLeader || (p.role == roleFollower && at.cond.FollowerToo)
	if !serves || p.state.LeaderEpoch != at.cond.LeaderEpoch {
		return true
	}
	hasRecords := p.highWatermark >= at.cond.HighWatermark || p.log.LEO() >= at.cond.LEO
	hasDownload := at.cond.Download.wakeups > 0 && p.remoteWakeups.Load() >= at.cond.Download.wakeups
	return hasRecords || hasDownload || p.meetsLowWatermarkLocked(at)
}

// park adds an entry to the wait list, or signals its waiter if the condition already holds.
func (p *Partition) park(at *waitEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endsWaitLocked(at) {
		at.waiter.signal()
		return
	}
	p.waiters.add(at)
}

// unpark removes an entry from the wait list, if it is still there.
func (p *Partition) unpark(at *waitEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.remove(at)
}

// LogStartOffset returns the log start offset, or −1 without a log.
func (p *Partition) LogStartOffset() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil {
		return -1
	}
	return p.log.LogStartOffset()
}
