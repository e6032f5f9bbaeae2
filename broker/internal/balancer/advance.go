package balancer

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
)

// advance takes the next step of each item, and returns those that have not ended. It drops an item
// that the rules no longer allow, because its plan is then out of date.
func (p *pass) advance(items []item) (left []item) {
	if state, why := p.whyNotNow(); why != "" {
		p.reportHeld(items, state, why)
		return nil
	}
	for _, it := range items {
		if part, ok := p.find(it); ok && p.advanceItem(part, it) {
			left = append(left, it)
		}
	}
	return left
}

func (p *pass) find(it item) (partition, bool) {
	t, exists := p.img.TopicByID(it.topic)
	if !exists {
		return partition{}, false
	}
	state, exists := t.Partition(it.partition)
	return partition{t, state}, exists
}

// advanceItem reports whether the item needs more steps.
func (p *pass) advanceItem(part partition, it item) bool {
	if isCopying, isMoving := p.copying[part.name()]; isMoving {
		return isCopying // a move that waits must not keep its plan from ending
	}
	if !it.explains(part.Replicas) || p.check(part, it.reason) != balancerstate.None {
		return false
	}
	if len(clusterstate.Without(it.want, part.Replicas...)) == 0 {
		return p.reorder(part, it)
	}
	m := p.nextMove(part, it)
	if !p.accepts(m.To) || !p.hasRoom(m.To, p.size(part), m.Reason) || p.rules.Check(part.topic, part.Partition, m) != balancerstate.None {
		return false
	}
	switch it.reason {
	case balancerstate.Relief:
		it.cause = fmt.Sprintf("broker %d short of space", m.From)
	case balancerstate.Racks:
		it.cause = "the partition can span more racks"
	}
	p.start(part, m, it.cause)
	return true
}

// explains reports whether only the item's own steps have changed a partition's replicas. A move
// puts the new replica in the place of the old one, so any other order is an operator's.
func (it item) explains(replicas []protocol.NodeID) bool {
	return slices.Equal(replicas, it.want) || slices.EqualFunc(it.was, replicas, func(was, now protocol.NodeID) bool {
		return now == was || (!slices.Contains(it.want, was) && slices.Contains(it.want, now) && !slices.Contains(it.was, now))
	})
}

// nextMove replaces one replica. Of several, it takes the one that leaves the most racks.
func (p *pass) nextMove(part partition, it item) (best balancerstate.Move) {
	most := 0
	for _, from := range clusterstate.Without(part.Replicas, it.want...) {
		for _, to := range clusterstate.Without(it.want, part.Replicas...) {
			if racks := p.countRacks(append(clusterstate.Without(part.Replicas, from), to)); racks > most {
				most, best = racks, balancerstate.Move{Reason: it.reason, From: from, To: to}
			}
		}
	}
	return best
}

// reorder elects the preferred leader of a partition that has its replicas. It reports whether that must wait for the next wave.
func (p *pass) reorder(part partition, it item) bool {
	switch {
	case slices.Equal(part.Replicas, it.want) && part.Leader == it.want[0]:
		return false
	case !p.mayStart(it.reason) || p.moves >= balancerstate.MaxMoves:
		p.addWork(balancerstate.Work{Reason: it.reason, State: balancerstate.Planned, Partitions: 1})
		p.isBusy = p.isBusy || p.mayStart(it.reason)
		return true
	}
	p.send(part, balancerstate.Reorder, balancerstate.Move{Reason: it.reason}, "the leaders are spread after a plan").order = it.want
	p.moves++
	return false
}
