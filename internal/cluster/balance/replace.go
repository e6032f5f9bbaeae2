package balance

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

// Shortage is a log directory that must lose some bytes.
type Shortage struct {
	Broker int32
	Bytes  int64
	// Movable are the indexes of the partitions whose replicas may leave the directory.
	Movable []int
}

// Relieve returns the partitions with the largest replicas moved out of each Shortage, as far as other
// brokers have comfortable room. Earlier shortages choose first. Their brokers need not accept replicas.
func Relieve(brokers []Broker, partitions []Partition, shortages []Shortage) []Partition {
	c := newCluster(brokers, partitions)
	for _, s := range shortages {
		var movable []placement
		for _, i := range s.Movable {
			movable = append(movable, c.partitions[i])
		}
		c.free(c.hosts[s.Broker], s.Bytes, movable)
	}
	return partitionsOf(c.partitions)
}

// SpreadRacks returns the partitions after only the first step of Rebalance.
func SpreadRacks(brokers []Broker, partitions []Partition) []Partition {
	c := newCluster(brokers, partitions)
	all := c.keepMovable()
	c.spreadRacks()
	return partitionsOf(all)
}
