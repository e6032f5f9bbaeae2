package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Package tombstone decides when a compacted replica may remove tombstones and markers. This file
// connects it with the replicas, and keeps truncations and reassignments from undoing a compaction.

// RemovalConfig configures RunRemovals.
type RemovalConfig struct {
	// Request sends a request to another broker.
	Request func(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error)
	// Interval returns the time between two polls.
	Interval func() time.Duration
}

// HoldReason says why a replica holds back a removal.
type HoldReason string

// The reasons, as metrics show them.
const (
	HoldUnavailable  = HoldReason(tombstone.Unavailable)
	HoldNotCompacted = HoldReason(tombstone.NotCompacted)
	// HoldOutOfSync is for Kafka and earlier releases, which do not report their
	// compaction. They hold nothing back while they are in the ISR.
	HoldOutOfSync = HoldReason(tombstone.OutOfSync)
)

// RemovalHold is a replica for which expired tombstones or markers wait on this broker.
type RemovalHold struct {
	protocol.TopicPartition
	Replica protocol.NodeID
	Reason  HoldReason
	Since   time.Time
}

// RemovalHolds returns what held back removals at the last poll.
func (m *Manager) RemovalHolds() []RemovalHold {
	var holds []RemovalHold
	for _, h := range m.tombstones.Holds() {
		holds = append(holds, RemovalHold{h.TopicPartition, h.Replica, HoldReason(h.Reason), h.Since})
	}
	return holds
}

// RunRemovals permits the removal of tombstones and markers as it becomes safe, until ctx ends.
func (m *Manager) RunRemovals(ctx context.Context, cfg RemovalConfig) error {
	return m.tombstones.Run(ctx, tombstone.Config{
		Node: m.cfg.Node, Replicas: m.compactedReplicas, Poller: &m.poller, Request: cfg.Request, Interval: cfg.Interval,
	})
}

// compactedReplicas yields the online replicas of compacted topics.
func (m *Manager) compactedReplicas(yield func(tombstone.Replica) bool) {
	img := m.image.Load()
	for p := range m.Partitions() {
		state := p.TierState()
		if state.Log == nil || !state.Config.Log.Compaction.Enabled {
			continue
		}
		assignment, ok := img.Partition(p.tp)
		if !ok {
			continue
		}
		r := tombstone.Replica{
			TopicPartition: p.tp,
			TopicID:        p.topicID,
			Log:            state.Log,
			Assignment:     assignment,
			Respond:        p.reportCompaction,
		}
		if !yield(r) {
			return
		}
	}
}

// ReportCompaction reports how far this replica is compacted, or synced, if the tagged fields of a
// ListOffsets partition request that.
func (p *Partition) ReportCompaction(request, response *kmsg.Tags) {
	if query, ok := tombstone.ReportOf(request); ok {
		p.reportCompaction(query).AddTo(response)
	}
	p.reportSynced(request, response)
}

func (p *Partition) reportCompaction(query tombstone.Report) tombstone.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	report := tombstone.Report{TopicID: p.topicID, Epoch: p.state.PartitionEpoch}
	// A future replica is never compacted, and needs the tombstones of what it has copied.
	if log := p.compactedLogLocked(); log != nil && p.move == nil && query.TopicID == p.topicID {
		log.RequestCleaning(query.Offset)
		report.Offset = log.CompactionState().FirstDirtyOffset
	}
	return report
}

// compactedLogLocked returns the log if it is online and its topic is compacted.
func (p *Partition) compactedLogLocked() *storage.Log {
	if !p.config.Log.Compaction.Enabled {
		return nil
	}
	return p.onlineLogLocked()
}

// HighWatermark returns the high watermark of a local replica, or 0 if it is not online.
func (m *Manager) HighWatermark(topicID protocol.UUID, partition int32) int64 {
	if p, ok := m.Partition(topicID, partition); ok {
		if offset, ok := p.HighWatermark(); ok {
			return offset
		}
	}
	return 0
}

// undoesCompactionLocked reports whether a truncation removes records that may have replaced
// earlier ones, which the leader then still has. That requires an unclean election.
func (p *Partition) undoesCompactionLocked(offset int64) bool {
	log := p.compactedLogLocked()
	return log != nil && offset < max(p.highWatermark, log.CompactionState().FirstDirtyOffset)
}

// maybeResetAddingReplica empties the compacted log of a replica that is being added, if the
// log may be from an earlier assignment: tombstones did not wait for it in between. The broker
// misses that removal if it was down, or if one delta merges it with the addition.
func (m *Manager) maybeResetAddingReplica(p *Partition, log partitionLog, after *metadata.Partition) error {
	if !m.beginReset(p, log, after) {
		return nil
	}
	err := m.jobs.run(p.tp, func() error { return m.resetAddingReplica(p, log, after) })
	if err == nil { // otherwise the next attempt sees whether the log is empty
		m.missedTombstones.remove(p)
	}
	return err
}

// beginReset reports whether the log must be emptied now, and if so takes the replica out of its role.
func (m *Manager) beginReset(p *Partition, log partitionLog, after *metadata.Partition) bool {
	adding := slices.Contains(after.AddingReplicas, p.local)
	p.mu.Lock()
	defer p.mu.Unlock()
	// A removal bumps the leader epoch. A removal and an addition bump the partition epoch twice.
	mayHaveLeft := p.state.PartitionEpoch < 0 ||
		(after.PartitionEpoch >= p.state.PartitionEpoch+2 && after.LeaderEpoch > p.state.LeaderEpoch)
	mayHaveMissedTombstones := m.missedTombstones.remove(p) || (adding && mayHaveLeft)
	if !mayHaveMissedTombstones || !p.config.Log.Compaction.Enabled || log.LEO() <= log.LogStartOffset() {
		return false
	}
	// The controller counts on the records of a member of the ISR or the ELR, so its log must stay.
	if slices.Contains(after.ISR, p.local) || slices.Contains(after.ELR, p.local) {
		return false
	}
	m.missedTombstones.add(p, struct{}{})
	if after.Leader == protocol.NoNode {
		return false // without a leader, this log may be the last copy
	}
	p.role = roleNone // nothing may be appended under the old role
	return true
}

func (m *Manager) resetAddingReplica(p *Partition, log partitionLog, after *metadata.Partition) error {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	if start, end := log.LogStartOffset(), log.LEO(); after.UncleanEpoch > max(log.EpochFor(end-1), 0) {
		loss := storage.Loss{From: start, To: end, Expires: p.config.UncleanElections, Reason: fmt.Sprintf(
			"the replica starts over, and leader %d may lack some of them after the unclean election of leader epoch %d", after.Leader, after.UncleanEpoch)}
		err := p.rewriteLocked(func() error { return m.keep(p, log, loss) })
		if err != nil {
			return err
		}
	}
	m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
		Msg("restarting the copy of a compacted replica that a reassignment adds")
	start, _ := decidedStart(log)
	return p.truncateLocked(log.TruncateFullyAndStartAt, start)
}
