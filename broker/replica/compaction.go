package replica

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// wire.Compaction is the tagged field of a ListOffsets partition in which replicas exchange
// a compactionReport. Kafka and earlier releases skip it (KIP-482).
//
//	 0 topic ID         16 bytes
//	16 partition epoch  int32
//	20 offset           int64
const compactionTagBytes = 28

// compactionReport is the content of that field. In a request, offset is how far the receiver
// should compact. In a response, it is how far the receiver has compacted.
type compactionReport struct {
	topicID protocol.UUID
	epoch   protocol.PartitionEpoch
	offset  int64
}

func (r compactionReport) addTo(tags *kmsg.Tags) {
	b := binary.BigEndian.AppendUint32(r.topicID[:], uint32(r.epoch))
	wire.Compaction.Set(tags, binary.BigEndian.AppendUint64(b, uint64(r.offset)))
}

func compactionReportOf(tags *kmsg.Tags) (r compactionReport, ok bool) {
	if b := wire.Compaction.Value(tags); len(b) == compactionTagBytes {
		r.topicID, ok = protocol.UUID(b), true
		r.epoch, r.offset = protocol.PartitionEpoch(binary.BigEndian.Uint32(b[16:])), int64(binary.BigEndian.Uint64(b[20:]))
	}
	return r, ok
}

// ReportCompaction reports how far this replica is compacted, or synced, if the tagged fields of a
// ListOffsets partition request that.
func (p *Partition) ReportCompaction(request, response *kmsg.Tags) {
	if query, ok := compactionReportOf(request); ok {
		p.reportCompaction(query).addTo(response)
	}
	p.reportSynced(request, response)
}

func (p *Partition) reportCompaction(query compactionReport) compactionReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	report := compactionReport{topicID: p.topicID, epoch: p.partitionEpoch}
	// A future replica is never compacted, and needs the tombstones of what it has copied.
	if log := p.compactedLogLocked(); log != nil && p.move == nil && query.topicID == p.topicID {
		log.RequestCleaning(query.offset)
		report.offset = log.CompactionState().FirstDirtyOffset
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
	adding := slices.Contains(after.AddingReplicas, p.local)
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	// A removal bumps the leader epoch. A removal and an addition bump the partition epoch twice.
	mayHaveLeft := p.partitionEpoch < 0 || after.PartitionEpoch >= p.partitionEpoch+2 && after.LeaderEpoch > p.leaderEpoch
	p.missedTombstones = (p.missedTombstones || adding && mayHaveLeft) && p.config.Log.Compaction.Enabled && log.LEO() > log.LogStartOffset() &&
		!slices.Contains(after.ISR, p.local) && !slices.Contains(after.ELR, p.local)
	if !p.missedTombstones || after.Leader == protocol.NoNode {
		return nil // without a leader, this log may be the last copy
	}
	p.role = roleNone // nothing may be appended under the old role
	if start, end := log.LogStartOffset(), log.LEO(); after.UncleanEpoch > max(log.EpochFor(end-1), 0) {
		loss := storage.Loss{From: start, To: end, Expires: p.config.UncleanElections, Reason: fmt.Sprintf(
			"the replica starts over, and leader %d may lack some of them after the unclean election of leader epoch %d", after.Leader, after.UncleanEpoch)}
		p.mu.Unlock()
		err := m.keep(p, log, loss)
		if p.mu.Lock(); err != nil {
			return err
		}
	}
	p.missedTombstones = false
	m.log.Info().Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
		Msg("restarting the copy of a compacted replica that a reassignment adds")
	return p.truncateLocked(log.TruncateFullyAndStartAt, log.LogStartOffset())
}
