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

	leader         protocol.NodeID
	leaderEpoch    protocol.LeaderEpoch
	partitionEpoch protocol.PartitionEpoch
	// leadingSince is the leader epoch since which this broker has led continuously. Records that
	// were appended earlier may have been truncated.
	leadingSince protocol.LeaderEpoch
	// leadingFrom is the LEO at the start of leadingSince.
	leadingFrom int64
	// epochStart is the LEO at which the leader epoch began.
	epochStart    int64
	highWatermark int64
	// unflushedFrom is the first offset that must be synced before it counts as replicated here, or
	// Never. unflushedTo is the end of the last append that required a sync (flush.messages).
	unflushedFrom, unflushedTo int64
	// unsavedStart is the log start offset that the leader has sent, until it is durable; then 0.
	unsavedStart int64
	replicas     int // including the local one
	isr          isrState
	eligible     []protocol.NodeID // the ELR (KIP-966)
	recovery     int8
	followers    []follower // the other replicas, while leading
	// adding are the replicas that a reassignment adds. reassigning is set during a reassignment.
	adding      []protocol.NodeID
	reassigning bool
	// joinSynced is set once this replica has synced its copy in order to join the ISR.
	joinSynced bool
	// leaderHighWatermark is the high watermark in this follower's last fetch response.
	leaderHighWatermark int64
	// hasBacklog is set if that response has left this follower behind.
	hasBacklog bool
	// appendFailed is set if the last append as a follower failed.
	appendFailed bool

	// uncleanEpoch is the metadata's UncleanEpoch, and lossEpoch is the last of its UncleanElections.
	uncleanEpoch, lossEpoch protocol.LeaderEpoch
	// matchedIn is the last leader epoch in which this log was found to be a prefix of the
	// leader's, or -1.
	matchedIn protocol.LeaderEpoch
	kept      keptRange
	// awaitsManifest is set from the election of a tiered leader until its log has been compared
	// with remote storage, and completed from there. replacingLog is set during LeadAfter.
	awaitsManifest, replacingLog bool
}

func newPartition(tp protocol.TopicPartition, topicID protocol.UUID, local protocol.NodeID, config *TopicConfig, events events) *Partition {
	p := &Partition{
		tp: tp, topicID: topicID, local: local, config: config, events: events, traffic: new(Traffic), writes: new(pendingWrites),
		leader: protocol.NoNode, leaderEpoch: -1, partitionEpoch: -1, leadingSince: -1, matchedIn: -1, unflushedFrom: Never,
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
	case currentEpoch >= 0 && currentEpoch < p.leaderEpoch:
		return protocol.ErrFencedLeaderEpoch
	case currentEpoch >= 0 && currentEpoch > p.leaderEpoch:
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
	return localState{hosted: true, leaderEpoch: p.leaderEpoch, partitionEpoch: p.partitionEpoch}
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
	if p.log == nil {
		p.log, p.err = log, nil
		// A checkpoint may be older than the log start, or newer than what a
		// crash left of the log.
		p.highWatermark = min(max(checkpointed, localStart(log)), log.LEO())
	}
	wasLeader := p.role == roleLeader
	unclean := p.uncleanLocked(after)
	p.leader, p.leaderEpoch, p.partitionEpoch = after.Leader, after.LeaderEpoch, after.PartitionEpoch
	p.setReplicasLocked(after)
	if err := dirErr(p.log); err != nil {
		p.failLocked(err) // it stays offline until the metadata assigns it elsewhere
		return true
	}
	switch act {
	case actionLead:
		p.epochStart = p.log.LEO()
		p.log.AssignEpoch(p.leaderEpoch, p.epochStart)
		if unclean {
			p.events.electedUncleanly(p.tp, p.leaderEpoch, p.epochStart)
		}
		if !wasLeader {
			p.leadingSince, p.leadingFrom = p.leaderEpoch, p.epochStart
		}
		p.beginLeadingLocked()
		p.beginFollowersLocked(time.Now())
		p.role = roleLeader
		// Requests that were parked at the follower, or under the old epoch, must check again.
		p.waiters.wakeAll()
	case actionFollow:
		p.role = roleFollower
		p.followers = nil
		// Its appends may now be truncated, so a sync may never reach their end.
		p.unflushedFrom, p.unflushedTo = Never, 0
		p.leaderHighWatermark = 0 // the new leader's can be lower
		p.joinSynced = false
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
	return true
}

// beginFollowersLocked resets the followers' states for a new leader epoch. ISR members count as
// caught up now, so they have the full lag time to fetch.
func (p *Partition) beginFollowersLocked(now time.Time) {
	for i := range p.followers {
		f := &p.followers[i]
		*f = follower{id: f.id, leo: unknownLEO, epoch: -1}
		if slices.Contains(p.isr.committed, f.id) {
			f.caughtUp = now
		}
	}
}

// setReplicasLocked applies the assignment and the ISR. It keeps the state of the followers that
// remain.
func (p *Partition) setReplicasLocked(after *metadata.Partition) {
	known := p.followers
	p.followers = make([]follower, 0, max(0, len(after.Replicas)-1))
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
		p.followers = append(p.followers, next)
	}
	p.replicas = len(after.Replicas)
	p.isr = isrState{committed: after.ISR}
	p.eligible = after.ELR
	p.recovery, p.uncleanEpoch = after.LeaderRecovery, after.UncleanEpoch
	p.lossEpoch = after.UncleanElections.Last().LeaderEpoch
	if isInSync(after, p.local) {
		p.matchedIn, p.joinSynced = after.LeaderEpoch, false
	}
	p.adding = after.AddingReplicas
	p.reassigning = len(after.AddingReplicas)+len(after.RemovingReplicas) > 0
}

// advanceLocked advances the high watermark if possible, and wakes the requests that wait for it or
// for the LEO.
func (p *Partition) advanceLocked() {
	leo := p.log.LEO()
	p.highWatermark = nextHighWatermark(watermarkInput{
		current:   p.highWatermark,
		leaderLEO: min(leo, p.unflushedFrom),
		isr:       p.isr,
		followers: p.followers,
		minInSync: p.minInSyncLocked(),
	})
	if !p.waiters.empty() {
		p.waiters.wake(p.highWatermark, leo)
	}
}

func (p *Partition) setConfig(config *TopicConfig) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.config, p.awaitsManifest = config, p.awaitsManifest && config.Log.Tiered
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
	p.waiters.wakeAll()
}

// stop removes the replica from service and wakes the waiting requests. Fetches then
// fail with reason.
func (p *Partition) stop(reason protocol.Error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.role, p.err = roleDeleted, reason
	p.waiters.wakeAll()
}

// park adds an entry to the wait list, or signals its waiter if the condition already holds.
func (p *Partition) park(at *waitEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !(p.role == roleLeader || p.role == roleFollower && at.cond.FollowerToo) || p.leaderEpoch != at.cond.LeaderEpoch ||
		p.highWatermark >= at.cond.HighWatermark || p.log.LEO() >= at.cond.LEO ||
		at.cond.Download.wakeups > 0 && p.remoteWakeups.Load() >= at.cond.Download.wakeups ||
		p.meetsLowWatermarkLocked(at) {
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
