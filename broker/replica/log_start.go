package replica

import (
	"fmt"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Only the leader decides where a log begins: by retention, or for DeleteRecords. A follower adopts
// the offset in each fetch response. A log that begins after the decided offset lists the missing
// records as damage (storage/decided_start.go), so that the replica withdraws and is repaired. The only
// replica of a partition records a loss instead.
//
// A follower keeps an offset that an earlier leader has decided, even if this one's is lower.

// decidedStart is storage.StartControl.Decided for any log.
func decidedStart(log partitionLog) (offset int64, pending storage.StartComparison) {
	if disk := log.local(); disk != nil {
		return disk.StartControl().Decided()
	}
	return log.LogStartOffset(), storage.StartConfirmed
}

// assignStartRole tells a log whether its retention decides the log start offset. It is called before
// the replica takes its role, so that no follower learns an offset that no leader has decided.
func (p *Partition) assignStartRole(log partitionLog, after *metadata.Partition) error {
	disk := log.local()
	if disk == nil {
		return nil
	}
	control := disk.StartControl()
	if after.Leader == p.local {
		return control.Lead(startWatcher{p})
	}
	control.Follow()
	if p.events.isHealing() {
		return nil
	}
	return control.Confirm(disk.LogStartOffset()) // nothing would fetch what it lacks
}

func (r *storeRecovery) maybeSkipMissingStart(p *Partition, log partitionLog, after *metadata.Partition) error {
	p.mu.Lock()
	config := p.config
	p.mu.Unlock()
	// The oldest records of these topics can be current state, which only an operator may give up.
	holdsState := config.Log.Compaction.Enabled || protocol.IsInternalTopic(p.tp.Topic)
	if len(after.Replicas) > 1 || holdsState || config.Log.Tiered {
		return nil
	}
	disk := log.local()
	from, to := disk.MissingStart()
	if from == to {
		return nil
	}
	if err := disk.MarkSkipped(from, to); err != nil {
		r.log.Warn().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
			Msg("cannot skip the missing first segments; they remain listed as damage")
		return nil
	}
	loss := storage.Loss{
		Reason: "the first segments of its only replica were missing",
		Time:   time.Now().UTC(), From: from, To: to, Expires: config.UncleanElections,
	}
	r.log.Error().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Int64("offset", from).Str("reason", loss.Reason).
		Msg("records are lost; see klamm partition losses")
	// The loss is saved first, because the new log start offset removes its evidence.
	if r.logs.NoteLoss(p.tp, disk, loss) != nil {
		r.losses.unsaved.add(p, loss) // the volume may still be full
	}
	r.losses.outdated.Store(true)
	r.notify()
	if err := disk.AdvanceLogStart(to); err != nil {
		return err
	}
	_, err := disk.DeleteSegmentsBelowStart() // the empty ones that stand for the missing offsets
	return err
}

// startWatcher implements storage.StartWatcher.
type startWatcher struct{ partition *Partition }

// LogStartRaised lets the followers of an idle partition learn the new offset.
func (w startWatcher) LogStartRaised() {
	w.partition.mu.Lock()
	defer w.partition.mu.Unlock()
	w.partition.waiters.wakeWatches()
}

// isOutrunByLogStart records a fetch below the log start offset. It reports whether that is from a follower
// which has just emptied its log after such a fetch. The start then rises in each round trip, so the follower
// could never ask for it, and the leader responds with the records from there instead.
func (p *Partition) isOutrunByLogStart(req FetchRequest) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.followerLocked(req.Replica)
	if f == nil {
		return false
	}
	isEmpty := req.Offset == req.LogStartOffset && req.LastFetchedEpoch < 0
	hasStartedOver := isEmpty && f.refusedAt > 0 && req.Offset > f.refusedAt
	f.refusedAt = req.Offset
	return hasStartedOver
}

// hasReleasedRemote reports whether the end of tiering has raised a follower's log start offset,
// which the fetcher has yet to compare with that of the returned leader.
func (p *Partition) hasReleasedRemote() (leader protocol.NodeID, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleFollower || p.state.Leader == protocol.NoNode {
		return protocol.NoNode, false
	}
	_, pending := decidedStart(p.log)
	return p.state.Leader, pending == storage.CompareWithLeaderLocalStart
}

// adoptStartLocked applies the log start offset of a fetch response, which is −1 if that has none.
// Moving the start back is a rewrite, which releases mu.
func (p *Partition) adoptStartLocked(leaderStart int64) error {
	own, pending := decidedStart(p.log)
	if pending == storage.CompareWithLeaderStart {
		disk := p.log.local()
		err := p.rewriteLocked(func() error { return disk.StartControl().Confirm(leaderStart) })
		if err != nil {
			return fmt.Errorf("move the start of %s back to %d: %w", p.tp, leaderStart, err)
		}
	}
	// Records above this replica's high watermark may yet be truncated.
	if start := min(leaderStart, p.highWatermark); start > own {
		if err := p.log.AdvanceLogStart(start); err != nil {
			return fmt.Errorf("advance the start of %s to %d: %w", p.tp, start, err)
		}
		p.following.unsavedStart = start
	}
	return nil
}
