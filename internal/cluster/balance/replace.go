package balance

import "slices"

// Loss is a replica that must be replaced.
type Loss struct {
	Partition int // an index into the partitions
	Broker    int32
}

// NoTarget is the result for a replica that no broker can take.
const NoTarget = -1

// Replace returns the broker that takes each lost replica, or NoTarget. Earlier losses choose first.
// Unlike Drain, it fills no disk, and so uses another rack if the broker's own has no room.
func Replace(brokers []Broker, partitions []Partition, losses []Loss) (targets []int32) {
	c := newCluster(brokers, partitions)
	for _, loss := range losses {
		p, from := c.partitions[loss.Partition], c.hosts[loss.Broker]
		to := c.bestTarget(p, from, func(h *host) bool {
			_, full := h.exceeds(p)
			return !full
		})
		if to == nil {
			targets = append(targets, NoTarget)
			continue
		}
		c.move(p, from, to)
		targets = append(targets, to.ID)
	}
	return targets
}

// Relieve returns the partitions with the largest replicas moved off the brokers that are short of
// space, as far as others have comfortable room. Those brokers need not accept replicas.
func Relieve(brokers []Broker, partitions []Partition) []Partition {
	c := newCluster(brokers, partitions)
	all := c.partitions
	c.partitions = slices.DeleteFunc(slices.Clone(all), func(p placement) bool { return p.Pinned })
	var sources []*host
	for _, b := range brokers {
		sources = append(sources, c.hosts[b.ID])
	}
	c.relieve(sources)
	return partitionsOf(all)
}

// SpreadRacks returns the partitions after only the first step of Rebalance.
func SpreadRacks(brokers []Broker, partitions []Partition) []Partition {
	c := newCluster(brokers, partitions)
	all := c.keepMovable()
	c.spreadRacks()
	return partitionsOf(all)
}
