package balancer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/balance"
	"github.com/klamm/klamm/internal/balancerstate"
	"github.com/klamm/klamm/internal/clusterstate"
	"github.com/klamm/klamm/protocol"
)

// unevenShare is the share of the average, as its denominator, by which a broker's replicas or bytes may differ.
const unevenShare = 5

// plan is the moves of running replicas that have yet to end.
type plan struct {
	items []item
	// checked is when a pass last looked for an uneven cluster, and notBefore when one may do so again.
	checked, notBefore time.Time
	// joins is that of the history at that check.
	joins int
	// lastMove is when a pass last saw a move start, copy or end. The logs that it replaced take a while to disappear.
	lastMove time.Time
	// stalled is the reason of a move that was cancelled for lack of progress. It is reported until notBefore.
	stalled balancerstate.Reason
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
	if !p.now.Before(p.plan.notBefore) {
		p.plan.stalled = ""
	}
	if p.plan.stalled != "" {
		p.addWork(balancerstate.Work{
			Reason: p.plan.stalled, State: balancerstate.Blocked,
			Why: "a move was cancelled, because it was copied no faster than its partition grew; raise " + balancerstate.RateKey,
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
	if items = p.advance(items); isSent {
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

// planRelief returns the moves that free a fifth of each broker that has less than an eighth free.
func (p *pass) planRelief() []item {
	short := slices.DeleteFunc(slices.Sorted(maps.Keys(p.disks.brokers)), func(id protocol.NodeID) bool { return !p.disks.isShort(id) })
	if len(short) == 0 || p.plan.stalled == balancerstate.Relief {
		return nil
	}
	excess := func(id protocol.NodeID) int64 {
		return -balance.SpaceOf(p.disks.brokers[id].online, roomyShare, 0).Comfortable
	}
	state, why := p.whyNotNow()
	if why == "" && !p.isSettled() {
		// A relief has priority, so the other plan must not delay it any further.
		p.plan.discard()
		state, why = balancerstate.Waiting, fmt.Sprintf("broker %d is short of space, but the last moves may still free some", short[0])
	}
	if why != "" {
		p.addWork(balancerstate.Work{Reason: balancerstate.Relief, State: state, Bytes: excess(short[0]), Why: why})
		return nil
	}
	p.ask(true)
	brokers, placed, parts := p.movableLayout()
	for i, b := range brokers {
		if p.disks.isShort(protocol.NodeID(b.ID)) {
			brokers[i].Space = &balance.Space{Comfortable: -excess(protocol.NodeID(b.ID))}
		}
	}
	items := itemsOf(parts, balance.Relieve(brokers, placed), balancerstate.Relief, "")
	for _, id := range short {
		if p.disks.isShort(id) && !slices.ContainsFunc(items, func(it item) bool { return slices.Contains(it.was, id) && !slices.Contains(it.want, id) }) {
			p.addWork(balancerstate.Work{
				Reason: balancerstate.Relief, State: balancerstate.Blocked, Bytes: excess(id),
				Why: fmt.Sprintf("broker %d is short of space, and none of its replicas can move to a broker with room; add a broker, or lower the retention of topics", id),
			})
		}
	}
	return items
}

// movableLayout is layout for a plan. A broker with between an eighth and a fifth free needs no relief, and gets no bytes.
func (p *pass) movableLayout() ([]balance.Broker, []balance.Partition, []partition) {
	brokers, placed, parts := p.layout(func(part partition) bool { return p.check(part, balancerstate.Evenness) != balancerstate.None })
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

// planEvenness returns the kept plan, or a new one for racks and evenness. If the mode or a pause
// allows no move, the plan is only for the report, and so needs no wait.
func (p *pass) planEvenness() []item {
	if p.settings.Mode == balancerstate.RepairOnly {
		return nil
	}
	isSent := p.mayStart(balancerstate.Evenness)
	state, why := p.whyNotNow()
	if why == "" {
		state, why = balancerstate.Waiting, p.whyNotCalm(isSent)
	}
	if why != "" {
		p.plan.discard()
	} else if len(p.plan.items) > 0 {
		return p.plan.items
	}
	hasJoined := p.history.joins != p.plan.joins
	switch {
	case why != "" || !isSent || hasJoined && p.rules.Moves == 0:
	case p.rules.Moves > 0 || !p.isSettled():
		state, why = balancerstate.Waiting, "the last moves ended less than "+roughly(p.intervals(calmIntervals))+" ago"
	case p.now.Before(p.plan.notBefore):
		state, why = balancerstate.Waiting, "the next plan is due in "+roughly(p.plan.notBefore.Sub(p.now))
	}
	// Sizes and plans are costly, so a pass that nobody has asked for looks only every ten minutes.
	if !p.isAsked && (why != "" || !isSent || !hasJoined && !p.plan.checked.IsZero() && p.now.Sub(p.plan.checked) < p.intervals(calmIntervals)) {
		if state == balancerstate.Blocked {
			p.addWork(balancerstate.Work{Reason: balancerstate.Evenness, State: state, Why: why})
		}
		return nil
	}
	p.ask(true)
	if _, failure := p.whyNotNow(); failure != "" && why == "" {
		return nil // the second survey has failed
	}
	items := p.evenOut()
	if why != "" {
		p.reportHeld(items, state, why)
		return nil
	}
	if isSent {
		p.plan.checked, p.plan.joins = p.now, p.history.joins
		if len(items) > 0 {
			p.plan.notBefore = p.now.Add(p.intervals(restIntervals))
		}
	}
	return items
}

// whyNotCalm says which recent event suggests that an operator is at work, or returns "".
func (p *pass) whyNotCalm(isSent bool) string {
	for _, id := range p.rules.Holders {
		b, _ := p.img.Broker(id)
		switch {
		case !isUp(b) || b.InControlledShutdown:
			return fmt.Sprintf("broker %d is down", id)
		case isSent && len(p.plan.items) == 0 && p.now.Sub(p.history.since(id)) < p.intervals(calmIntervals),
			len(p.plan.items) > 0 && p.history.since(id).After(p.plan.checked):
			return fmt.Sprintf("broker %d has run for less than %s", id, roughly(p.intervals(calmIntervals)))
		}
	}
	if isSent && !p.history.reassigned.IsZero() && p.now.Sub(p.history.reassigned) < p.intervals(restIntervals) {
		return "an operator has reassigned partitions within the last " + roughly(p.intervals(restIntervals))
	}
	return ""
}

// evenOut returns the moves that spread partitions over racks, and that even out the brokers if they differ too much.
func (p *pass) evenOut() []item {
	brokers, placed, parts := p.movableLayout()
	if cause := uneven(brokers, placed); cause != "" {
		items := itemsOf(parts, balance.Rebalance(brokers, placed), balancerstate.Evenness, cause)
		for i, it := range items {
			if p.countRacks(it.want) > p.countRacks(it.was) {
				items[i].reason = balancerstate.Racks
			}
		}
		return items
	}
	return itemsOf(parts, balance.SpreadRacks(brokers, placed), balancerstate.Racks, "")
}

// uneven names the broker whose replicas, or else whose bytes, differ most from the average, if that is too much.
func uneven(brokers []balance.Broker, placed []balance.Partition) string {
	replicas, bytes := make(map[int32]int64), make(map[int32]int64)
	for _, part := range placed {
		for _, id := range part.Replicas {
			replicas[id]++
			bytes[id] += part.Bytes
		}
	}
	// A broker without room can never reach the average.
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b balance.Broker) bool { return !b.Accepts || b.Space != nil && b.Space.Usable == 0 })
	for _, measure := range []struct {
		name string
		of   map[int32]int64
	}{{"replicas", replicas}, {"bytes", bytes}} {
		var total, most int64
		var furthest int32
		for _, b := range brokers {
			total += measure.of[b.ID]
		}
		for _, b := range brokers {
			excess := measure.of[b.ID]*int64(len(brokers)) - total
			if distance := max(excess, -excess); distance > most {
				most, furthest = distance, b.ID
			}
		}
		if most > total/unevenShare {
			percent := 100 * float64(measure.of[furthest]) * float64(len(brokers)) / float64(total)
			return fmt.Sprintf("broker %d has %.0f%% of the average %s", furthest, percent, measure.name)
		}
	}
	return ""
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
