package group

import (
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// WatchPlacement makes the machine of a partition report which of its groups have offsets that no client can
// find, because __consumer_offsets has gained partitions since they were committed. The machine reports after its load
// and at each check of the retention, and reports none when it is released. Call it before the load.
func (m *Machine) WatchPlacement(partition int32, report func(misplaced []string)) {
	m.partition, m.reportMisplaced = partition, report
}

func (m *Machine) checkPlacement() {
	topic, exists := m.cfg.Broker.Image().Topic(protocol.OffsetsTopic)
	if m.reportMisplaced == nil || !exists {
		return
	}
	var misplaced []string
	for name := range m.offsets.byGroup {
		if coordinator.PartitionOf(name, topic.NumPartitions()) != m.partition {
			misplaced = append(misplaced, name)
		}
	}
	m.reportMisplaced(misplaced)
}
