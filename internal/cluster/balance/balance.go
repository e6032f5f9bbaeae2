package balance

import (
	"fmt"
	"slices"
)

// Broker is a broker that has replicas, or may get some.
type Broker struct {
	ID      int32
	Rack    string
	Accepts bool // new replicas
	Leaving bool
	Space   *Space // nil if unknown
}

// Partition is a partition and its replicas, the preferred leader first. Every replica is on
// one of the brokers.
type Partition struct {
	Topic     string
	Index     int32
	Replicas  []int32
	Bytes     int64 // of one replica
	OutOfSync []int32
	// Pinned keeps Rebalance and SpreadRacks from changing the replicas. They still count.
	Pinned bool
}

// placement is a partition that is being placed. Its copies share the list of replicas.
type placement struct {
	Partition
	was []int32 // the replicas at the start
}

// host is a broker and what it holds.
type host struct {
	Broker
	replicas, leaders  int
	byTopic            map[string]int
	bytes, bytesBefore int64
	incoming           int64 // the bytes of the replicas that it did not have at the start
	// copies holds the log directory of each of those replicas. It is nil unless the broker has several directories.
	copies map[partitionName]string
}

type cluster struct {
	hosts      map[int32]*host
	targets    []*host // those that accept replicas, in the order given
	partitions []placement
	// allShort is set if every target is short of space. Evening them out still helps then.
	allShort bool
}

func newCluster(brokers []Broker, partitions []Partition) *cluster {
	c := &cluster{hosts: make(map[int32]*host), partitions: make([]placement, len(partitions))}
	for _, b := range brokers {
		c.hosts[b.ID] = &host{Broker: b, byTopic: make(map[string]int)}
		c.hosts[b.ID].trackCopies()
		if b.Accepts && !b.Leaving {
			c.targets = append(c.targets, c.hosts[b.ID])
		}
	}
	for i, p := range partitions {
		c.partitions[i] = placement{p, p.Replicas}
		c.partitions[i].Replicas = slices.Clone(p.Replicas)
		c.count(c.partitions[i], 1)
	}
	for _, h := range c.hosts {
		h.bytesBefore = h.bytes
	}
	c.allShort = !slices.ContainsFunc(c.targets, func(h *host) bool { return h.Space == nil || h.Space.Comfortable > 0 })
	return c
}

func partitionsOf(placements []placement) (partitions []Partition) {
	for _, p := range placements {
		partitions = append(partitions, p.Partition)
	}
	return partitions
}

// count adds a partition to its brokers' totals, or with -1 removes it.
func (c *cluster) count(p placement, n int) {
	c.hosts[p.Replicas[0]].leaders += n
	for _, id := range p.Replicas {
		h := c.hosts[id]
		h.replicas += n
		h.byTopic[p.Topic] += n
		h.bytes += int64(n) * p.Bytes
		if !slices.Contains(p.was, id) {
			h.incoming += int64(n) * p.Bytes
			h.countCopy(p, n)
		}
	}
}

// move replaces one replica, keeping its place in the list.
func (c *cluster) move(p placement, from, to *host) {
	c.count(p, -1)
	p.Replicas[slices.Index(p.Replicas, from.ID)] = to.ID
	c.count(p, 1)
}

// sharing counts the replicas in a rack, other than the one that would move and those that
// are leaving.
func (c *cluster) sharing(p placement, moving *host, rack string) (n int) {
	for _, id := range p.Replicas {
		if h := c.hosts[id]; h != moving && h.Rack == rack && !h.Leaving {
			n++
		}
	}
	return n
}

// bestTarget returns the broker for a new replica, among those that are allowed, or nil if all
// have one. It prefers the emptiest rack, then a broker with room, and then the emptiest broker:
// by bytes for a large replica, and otherwise by the replicas of the topic and then of all topics.
// from and allowed may be nil.
func (c *cluster) bestTarget(p placement, from *host, allowed func(*host) bool) (best *host) {
	rank := func(h *host) []int64 {
		short, full := h.exceeds(p)
		return []int64{
			int64(c.sharing(p, from, h.Rack)), oneIf(full), oneIf(short), h.bytes * oneIf(p.Bytes >= negligibleBytes),
			int64(h.byTopic[p.Topic]), int64(h.replicas),
		}
	}
	for _, h := range c.targets {
		if !slices.Contains(p.Replicas, h.ID) && (allowed == nil || allowed(h)) && (best == nil || slices.Compare(rank(h), rank(best)) < 0) {
			best = h
		}
	}
	return best
}

// Drain returns the partitions without replicas on leaving brokers.
func Drain(brokers []Broker, partitions []Partition) ([]Partition, error) {
	c := newCluster(brokers, partitions)
	for _, p := range largestFirst(c.partitions) {
		for _, id := range p.Replicas {
			if from := c.hosts[id]; from.Leaving {
				to := c.bestTarget(p, from, nil)
				if to == nil {
					return nil, fmt.Errorf("%s-%d has %d replicas, and no other broker can take the one on broker %d; add a broker first, "+
						"or lower the replication factor with klamm topic alter", p.Topic, p.Index, len(p.Replicas), id)
				}
				c.move(p, from, to)
			}
		}
	}
	return c.evenNewLeaders(), nil
}

// Rebalance returns the partitions spread evenly over racks and brokers. It leaves those with
// a replica on a broker that accepts none, because controllers refuse a target that names one.
func Rebalance(brokers []Broker, partitions []Partition) []Partition {
	c := newCluster(brokers, partitions)
	all := c.keepMovable()
	if len(c.targets) > 0 {
		c.spreadRacks()
		c.relieve()
		// A swap can allow a move that the racks did not allow before.
		for changed := true; changed; changed = c.evenBytes() {
			c.evenReplicas()
		}
		c.evenLeaders(all)
	}
	return partitionsOf(all)
}

// keepMovable drops the partitions that a rebalance leaves as they are, and returns all.
func (c *cluster) keepMovable() (all []placement) {
	all = c.partitions
	c.partitions = slices.DeleteFunc(slices.Clone(all), func(p placement) bool {
		return p.Pinned || slices.ContainsFunc(p.Replicas, func(id int32) bool { return !c.hosts[id].Accepts })
	})
	return all
}

func (c *cluster) spreadRacks() {
	for _, p := range c.partitions {
		for range p.Replicas {
			var from, to *host
			for _, id := range p.Replicas {
				h := c.hosts[id]
				if c.sharing(p, h, h.Rack) == 0 || (from != nil && h.replicas <= from.replicas) {
					continue
				}
				if best := c.bestTarget(p, h, func(to *host) bool { return c.hasRoom(to, p) }); best != nil && c.sharing(p, h, best.Rack) < c.sharing(p, h, h.Rack) {
					from, to = h, best
				}
			}
			if from == nil {
				break
			}
			c.move(p, from, to)
		}
	}
}

func (c *cluster) evenReplicas() {
	total := 0
	for _, h := range c.targets {
		total += h.replicas
	}
	low, high := total/len(c.targets), (total+len(c.targets)-1)/len(c.targets)
	// A move from a surplus to a deficit mends both, so those come first. The last kind
	// is for racks that keep their brokers from reaching the average.
	for _, wanted := range []func(from, to int) bool{
		func(from, to int) bool { return from > high && to < low },
		func(from, to int) bool { return (from > high && to < high) || (from > low && to < low) },
		func(from, to int) bool { return from > to+1 },
	} {
		for _, topicSkew := range []int{2, 1, anySkew} {
			c.sweep(func(p placement) bool { return c.moveOne(p, wanted, topicSkew) })
		}
	}
}

// sweep applies a step to all partitions until it changes none.
func (c *cluster) sweep(step func(placement) (changed bool)) {
	for changed := true; changed; {
		changed = false
		for _, p := range c.partitions {
			changed = step(p) || changed
		}
	}
}

// moveOne makes the wanted move of p that levels the most, if its source has at least
// topicSkew more replicas of the topic than its target.
func (c *cluster) moveOne(p placement, wanted func(from, to int) bool, topicSkew int) bool {
	var from, to *host
	for _, id := range p.Replicas {
		source := c.hosts[id]
		if !wanted(source.replicas, 0) {
			continue
		}
		for _, target := range c.targets {
			if wanted(source.replicas, target.replicas) &&
				(from == nil || source.replicas-target.replicas > from.replicas-to.replicas) &&
				source.byTopic[p.Topic]-target.byTopic[p.Topic] >= topicSkew && c.mayMove(p, source, target) {
				from, to = source, target
			}
		}
	}
	if from != nil {
		c.move(p, from, to)
	}
	return from != nil
}
