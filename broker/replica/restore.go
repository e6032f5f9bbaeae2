package replica

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// While TopicConfig.Restoring is set, the leader appends the records of a backup, and the followers
// fetch them as usual. Clients are refused.

var errRestoring = fmt.Errorf("the topic is being restored: %w", protocol.ErrNotLeaderForPartition)

// checkServingLocked is checkRoleLocked for a client's request.
func (p *Partition) checkServingLocked(currentEpoch protocol.LeaderEpoch) error {
	if p.config.Restoring {
		return errRestoring
	}
	return p.checkRoleLocked(currentEpoch)
}

// checkRestoreLocked refuses a consumer. It also refuses a follower that is ahead of an empty
// leader, which has yet to move to the first offset of the backup or of the mirror's source.
func (p *Partition) checkRestoreLocked(req FetchRequest) error {
	if !p.takesCopiesLocked() {
		return nil
	}
	isConsumer := req.Replica == protocol.NoNode
	if isConsumer && p.config.Restoring {
		return errRestoring
	}
	// The follower would otherwise truncate its records to match the empty log.
	if !isConsumer && req.Offset > 0 && p.log.LEO() == 0 {
		return errRestoring
	}
	return nil
}

// takesCopiesLocked reports whether a restore or a mirror appends.
func (p *Partition) takesCopiesLocked() bool {
	return p.config.Restoring || p.config.mirrorState == mirrorstate.Mirroring
}

// AppendRestored appends the batches of a backup or a mirror with the offsets that they have, unless the leader epoch or the
// LEO has changed. The caller has set that epoch in them.
func (p *Partition) AppendRestored(epoch protocol.LeaderEpoch, leo int64, batches []byte) (Appended, error) {
	p.lockForWrite()
	defer p.mu.Unlock()
	if err := p.checkRoleLocked(epoch); err != nil {
		return Appended{}, err
	}
	if !p.takesCopiesLocked() || p.log.LEO() != leo {
		return Appended{}, errStalePosition
	}
	if dir := p.log.Dir(); dir != nil && dir.Full() { // a follower's append may use the reserve
		return Appended{}, fmt.Errorf("the volume of %s is full: %w", dir.Path(), protocol.ErrKafkaStorageError)
	}
	defer p.writes.begin().Add(-1)
	defer p.advanceLocked()
	result, err := p.log.AppendAsFollower(batches)
	return Appended{AppendResult: result, LeaderEpoch: epoch}, err
}

// FullyReplicated reports whether this replica leads in an epoch, and its log is committed and has
// the same start and end on all in-sync followers.
func (p *Partition) FullyReplicated(epoch protocol.LeaderEpoch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkRoleLocked(epoch) != nil || len(p.isr.committed) < p.minInSyncLocked() {
		return false
	}
	start, end := p.log.LogStartOffset(), p.log.LEO()
	return p.highWatermark == end && !slices.ContainsFunc(p.leading.followers, func(f follower) bool {
		return p.isr.inMaximal(f.id) && (f.leo < end || f.start < start)
	})
}
