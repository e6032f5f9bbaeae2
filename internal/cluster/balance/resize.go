package balance

import (
	"fmt"
	"slices"
)

// Resize returns the partitions with the given replication factor for those of one topic. The
// replicas that remain do not move.
func Resize(brokers []Broker, partitions []Partition, topic string, factor int) ([]Partition, error) {
	c := newCluster(brokers, partitions)
	for i, p := range c.partitions {
		for p.Topic == topic && len(p.Replicas) != factor {
			c.count(p, -1)
			if len(p.Replicas) > factor {
				at := c.mostDispensable(p)
				p.Replicas = slices.Delete(p.Replicas, at, at+1)
			} else if to := c.bestTarget(p, nil, nil); to != nil {
				p.Replicas = append(p.Replicas, to.ID)
			} else {
				return nil, fmt.Errorf("%s-%d cannot have %d replicas: it has %d, and no other broker is running and accepts replicas", p.Topic, p.Index, factor, len(p.was))
			}
			c.count(p, 1)
		}
		c.partitions[i] = p
	}
	return c.evenNewLeaders(), nil
}

// mostDispensable returns the index of the replica to remove. It prefers one that is out of
// sync, then one on a broker that accepts none, then one that shares its rack. After that it
// keeps the preferred leader, and relieves the broker with the most replicas.
func (c *cluster) mostDispensable(p placement) (best int) {
	rank := func(i int) []int64 {
		h := c.hosts[p.Replicas[i]]
		return []int64{
			oneIf(slices.Contains(p.OutOfSync, h.ID)), oneIf(!h.Accepts), int64(c.sharing(p, h, h.Rack)), oneIf(i > 0),
			int64(h.byTopic[p.Topic]), int64(h.replicas),
		}
	}
	for i := range p.Replicas {
		if slices.Compare(rank(i), rank(best)) >= 0 {
			best = i
		}
	}
	return best
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}
