package replica

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// OfflineReplica is a replica that this broker neither serves nor replicates, although its
// log directory is online.
type OfflineReplica struct {
	protocol.TopicPartition
	// Err names the cause.
	Err error
}

// OfflineReplicas returns the replicas that are offline for a cause of their own, by topic
// and partition. It omits those of a failed log directory.
func (m *Manager) OfflineReplicas() []OfflineReplica {
	var out []OfflineReplica
	for _, causes := range []map[*Partition]error{m.unopened.all(), m.recovery.blocked()} {
		for p, err := range causes {
			out = append(out, OfflineReplica{p.tp, err})
		}
	}
	slices.SortFunc(out, func(a, b OfflineReplica) int { return a.Compare(b.TopicPartition) })
	return out
}

// takeOffline stops serving a replica until retryOffline can open it, and withdraws it
// from elections so that another replica leads.
func (m *Manager) takeOffline(p *Partition, after *metadata.Partition, cause error) {
	p.fail(cause)
	if m.unopened.add(p, cause) {
		m.log.Error().Err(cause).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).Msg("partition is offline")
	}
	// Without healing nothing would end the withdrawal.
	img := m.image.Load()
	if m.isHealing() && img.Level().HasDirectories() && directoryOnline(img, after, p.local) {
		m.assignments.add(map[partitionKey]protocol.UUID{p.key(): protocol.LostDir})
	}
	m.recovery.track(p, after)
}

// directoryOnline reports whether the controller considers a replica's directory usable. Unlike
// clusterstate.IsDirOnline, it takes no named directory for online on a broker that lists none.
func directoryOnline(img *metadata.Image, p *metadata.Partition, id protocol.NodeID) bool {
	dir := assignedDirectory(p, id)
	b, ok := img.Broker(id)
	isUnnamed := dir == protocol.UnassignedDir || dir == protocol.MigratingDir
	return ok && (isUnnamed || slices.Contains(b.LogDirs, dir))
}

// assignedDirectory returns the directory that the metadata names for a replica.
func assignedDirectory(p *metadata.Partition, id protocol.NodeID) protocol.UUID {
	if i := slices.Index(p.Replicas, id); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return protocol.UnassignedDir
}

// retryOffline tries again to open the replicas that takeOffline has stopped.
func (m *Manager) retryOffline() {
	if m.unopened.isEmpty() {
		return
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	m.reassignRoles(sortedPartitions(m.unopened.all()))
}

// reassignRoles gives replicas the roles of the newest image again. The caller holds applying.
func (m *Manager) reassignRoles(partitions []*Partition) {
	img := m.image.Load()
	var retry plan
	for _, p := range partitions {
		if after, ok := img.Partition(p.tp); ok {
			retry.changed = append(retry.changed, step{act: transition(p.local, localState{}, after), partition: p, after: after})
		}
	}
	if len(retry.changed) > 0 {
		m.applyPlan(retry, img)
	}
}
