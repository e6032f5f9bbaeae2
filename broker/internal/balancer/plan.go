package balancer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
)

// plan is the moves of running replicas that have yet to end.
type plan struct {
	items []item
	// checked is when a pass last looked for an uneven cluster, and notBefore when one may do so again.
	checked, notBefore time.Time
	// joins is that of the history at that check.
	joins int
	// lastMove is when a pass last saw a move start, copy or end. The logs that it replaced take a while to disappear.
	lastMove time.Time
	// stalled is the reason of a move that was cancelled for lack of progress. It is reported until
	// notBefore, or until the rate is above stalledRate.
	stalled     balancerstate.Reason
	stalledRate int64
}

// item is the target of one partition.
type item struct {
	topic     protocol.UUID
	partition int32
	reason    balancerstate.Reason
	was, want []protocol.NodeID
	cause     string
}

// discard drops the moves that have not started. A new plan may follow once the cluster is calm.
func (pl *plan) discard() {
	if len(pl.items) > 0 {
		pl.items, pl.notBefore = nil, time.Time{}
	}
}

// abandon drops them after a failed move, which a new plan would probably repeat.
func (pl *plan) abandon(until time.Time) { pl.items, pl.notBefore = nil, until }

func (pl *plan) isRelief() bool {
	return len(pl.items) > 0 && pl.items[0].reason == balancerstate.Relief
}

// followPlan makes a plan if one is due, and starts its next moves.
func (p *pass) followPlan() {
	if len(p.plan.items) > 0 && !p.mayStart(p.plan.items[0].reason) {
		p.plan.discard()
	}
	if p.plan.stalled != "" && p.settings.BytesPerSecond > p.plan.stalledRate {
		p.plan.notBefore = time.Time{}
	}
	if !p.now.Before(p.plan.notBefore) {
		p.plan.stalled = ""
	}
	if p.plan.stalled != "" {
		p.addWork(balancerstate.Work{
			Reason: p.plan.stalled, State: balancerstate.Blocked,
			Why: "a move was cancelled, because it was copied no faster than its partition grew; raise " + config.BalancerRateKey +
				", or check the replication throttles",
		})
	}
	p.ask(len(p.plan.items) > 0)
	items := p.plan.items
	if !p.plan.isRelief() {
		if relief := p.planRelief(); len(relief) > 0 {
			p.plan.discard()
			items = relief
		} else {
			items = p.planEvenness()
		}
	}
	if len(items) == 0 {
		return
	}
	isSent := p.mayStart(items[0].reason)
	items = p.advance(items)
	if isSent {
		p.plan.items = items
	}
}

// whyNotNow says what keeps all running replicas where they are, or returns "".
func (p *pass) whyNotNow() (balancerstate.State, string) {
	if p.rules.OperatorIsBusy {
		return balancerstate.Waiting, "a reassignment that an operator has started is in progress"
	}
	for _, id := range slices.Sorted(maps.Keys(p.disks.failures)) {
		return balancerstate.Blocked, fmt.Sprintf("broker %d does not report its disks: %v", id, p.disks.failures[id])
	}
	return "", ""
}

// isSettled reports whether the free space reflects the last moves.
func (p *pass) isSettled() bool {
	return p.plan.lastMove.IsZero() || p.now.Sub(p.plan.lastMove) >= p.intervals(calmIntervals)
}

// movableLayout is layout for a plan. A broker with between an eighth and a fifth free needs no relief, and gets no bytes.
func (p *pass) movableLayout(reason balancerstate.Reason) ([]balance.Broker, []balance.Partition, []partition) {
	brokers, placed, parts := p.layout(func(part partition) bool { return p.check(part, reason) != balancerstate.None })
	for i, b := range brokers {
		if b.Space != nil && b.Space.Comfortable < 0 {
			brokers[i].Space = &balance.Space{}
		}
		if b.Space != nil && b.Space.Comfortable <= 0 {
			brokers[i].Space.Usable = 0 // otherwise a rebalance would fill brokers that are all short
		}
	}
	return brokers, placed, parts
}

func itemsOf(parts []partition, after []balance.Partition, reason balancerstate.Reason, cause string) (items []item) {
	for i, part := range parts {
		if after[i].Pinned || slices.EqualFunc(part.Replicas, after[i].Replicas, func(a protocol.NodeID, b int32) bool { return int32(a) == b }) {
			continue
		}
		it := item{topic: part.topic.ID, partition: part.ID, reason: reason, was: part.Replicas, cause: cause}
		for _, id := range after[i].Replicas {
			it.want = append(it.want, protocol.NodeID(id))
		}
		items = append(items, it)
	}
	return items
}

func (p *pass) countRacks(replicas []protocol.NodeID) int {
	var racks []string
	for _, id := range replicas {
		if rack := p.rack(id); !slices.Contains(racks, rack) {
			racks = append(racks, rack)
		}
	}
	return len(racks)
}

// reportHeld reports a plan that must wait.
func (p *pass) reportHeld(items []item, state balancerstate.State, why string) {
	if len(items) == 0 && state == balancerstate.Blocked {
		p.addWork(balancerstate.Work{Reason: balancerstate.Evenness, State: state, Why: why})
	}
	for _, it := range items {
		if part, ok := p.find(it); ok {
			p.addWork(balancerstate.Work{Reason: it.reason, State: state, Partitions: 1, Bytes: p.size(part) * int64(len(clusterstate.Without(it.want, it.was...))), Why: why})
		}
	}
}
