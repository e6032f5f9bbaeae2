package replica

import (
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// events receives a partition's notifications. The partition holds Partition.mu during the calls.
type events interface {
	// isrMayChange reports that the leader may need to propose a new ISR.
	isrMayChange(p *Partition)
	// mayJoinISR reports whether an incarnation of a broker may join an ISR, and returns maxJoinRound.
	// inSync is the size of that ISR. It takes no lock.
	mayJoinISR(id protocol.NodeID, epoch protocol.BrokerEpoch, inSync, minInSync int) (maxRound time.Duration, ok bool)
	// isHealing reports whether damaged replicas are repaired. It takes no lock.
	isHealing() bool
	// isAlive reports whether a broker is registered and not fenced. It takes no lock.
	isAlive(id protocol.NodeID) bool
	// firstFetch reports a follower's first fetch in a leader epoch.
	firstFetch(p *Partition, follower protocol.NodeID, epoch protocol.LeaderEpoch)
	// listBacklog reports a leader's backlog that is no longer empty.
	listBacklog(p *Partition, b *backlog)
	// truncated reports a truncation to offset. end is the previous LEO.
	truncated(tp protocol.TopicPartition, offset, end int64)
	// keep copies records before they are truncated. It is called without Partition.mu.
	keep(p *Partition, log partitionLog, loss storage.Loss) error
	// lostCommitted reports that a truncation has removed the committed records from offset to end.
	lostCommitted(tp protocol.TopicPartition, offset, end int64)
	// electedUncleanly reports that this broker leads from offset on without having been in sync.
	electedUncleanly(tp protocol.TopicPartition, epoch protocol.LeaderEpoch, offset int64)
	// followerLostRecords reports that a follower has truncated records that the leader should have
	// had.
	followerLostRecords(tp protocol.TopicPartition, follower protocol.NodeID, loss protocol.Loss)
}

func (m *Manager) isrMayChange(p *Partition) { m.proposer.add(p) }

func (m *Manager) firstFetch(p *Partition, follower protocol.NodeID, epoch protocol.LeaderEpoch) {
	m.arrivals.arrived(follower, p, epoch)
}

func (m *Manager) keep(p *Partition, log partitionLog, loss storage.Loss) error {
	return m.recovery.keep(p, log, loss)
}

func (m *Manager) truncated(tp protocol.TopicPartition, offset, end int64) {
	m.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).
		Int64("offset", offset).Int64("end", end).Msg("truncated replica to match its leader")
}

func (m *Manager) lostCommitted(tp protocol.TopicPartition, offset, end int64) {
	m.log.Error().Str("topic", tp.Topic).Int32("partition", tp.Partition).
		Int64("from", offset).Int64("to", end).Msg("truncated committed records: the leader was elected without them")
}

func (m *Manager) electedUncleanly(tp protocol.TopicPartition, epoch protocol.LeaderEpoch, offset int64) {
	m.log.Warn().Str("topic", tp.Topic).Int32("partition", tp.Partition).Int32("leader_epoch", int32(epoch)).
		Int64("offset", offset).Msg("unclean leader election: records from this offset on may be lost")
}

func (m *Manager) followerLostRecords(tp protocol.TopicPartition, follower protocol.NodeID, loss protocol.Loss) {
	level, message := zerolog.ErrorLevel, "records are lost: a follower truncated them after an unclean leader election"
	if loss.Committed <= loss.From {
		level, message = zerolog.WarnLevel, "records may be lost: a follower truncated records above its high watermark after an unclean leader election"
	}
	m.log.WithLevel(level).Str("topic", tp.Topic).Int32("partition", tp.Partition).Int32("replica", int32(follower)).
		Int64("from", loss.From).Int64("to", loss.To).Int64("committed", loss.Committed).Msg(message)
}
