package balancer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

// planRelief returns the moves that free a fifth of each broker that has less than an eighth free.
func (p *pass) planRelief() []item {
	if len(p.shortBrokers()) == 0 || p.plan.stalled == balancerstate.Relief {
		return nil
	}
	p.ask(true)
	short := p.shortBrokers() // from the newer survey
	if len(short) == 0 {
		return nil
	}
	if state, why := p.whyNotNow(); why != "" {
		p.addWork(balancerstate.Work{Reason: balancerstate.Relief, State: state, Bytes: p.excess(short[0]), Why: why})
		return nil
	}
	items := p.relieve(short)
	if !p.isSettled() {
		if len(items) > 0 {
			// A relief has priority, so the other plan must not delay it any further.
			p.plan.discard()
		}
		p.addWork(balancerstate.Work{
			Reason: balancerstate.Relief, State: balancerstate.Waiting, Bytes: p.excess(short[0]),
			Why: fmt.Sprintf("broker %d is short of space, but the last moves may still free some", short[0]),
		})
		return nil
	}
	for _, id := range short {
		if !slices.ContainsFunc(items, func(it item) bool { return slices.Contains(it.was, id) && !slices.Contains(it.want, id) }) {
			p.addWork(balancerstate.Work{
				Reason: balancerstate.Relief, State: balancerstate.Blocked, Bytes: p.excess(id),
				Why: fmt.Sprintf("broker %d is short of space, and none of its replicas can move to a broker with room; add a broker to its rack if it has one, or lower the retention of topics", id),
			})
		}
	}
	return items
}

func (p *pass) shortBrokers() []protocol.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.disks.brokers)), func(id protocol.NodeID) bool { return !p.disks.isShort(id) })
}

// excess returns the bytes that a broker must lose to have a fifth of its space free.
func (p *pass) excess(id protocol.NodeID) int64 {
	return -balance.SpaceOf(p.disks.brokers[id].online, roomyShare).Comfortable
}

func (p *pass) relieve(short []protocol.NodeID) []item {
	brokers, placed, parts := p.movableLayout()
	for i, b := range brokers {
		if id := protocol.NodeID(b.ID); slices.Contains(short, id) {
			brokers[i].Space = &balance.Space{Comfortable: -p.excess(id)}
		}
	}
	return itemsOf(parts, balance.Relieve(brokers, placed), balancerstate.Relief, "")
}
