package balancer

import (
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol"
)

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
	switch {
	case why != "":
		p.plan.discard()
	case len(p.plan.items) > 0:
		return p.plan.items
	case isSent:
		why = p.whyNotDue()
	}
	// Sizes and plans are costly, so only a client's question makes a plan that cannot start.
	if !p.isAsked && (why != "" || !isSent || p.hasCheckedRecently()) {
		p.reportHeld(nil, state, why)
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
		p.noteChecked(len(items) > 0)
	}
	return items
}

// hasJoined reports whether a broker without replicas has come up since the last check.
func (p *pass) hasJoined() bool { return p.history.joins != p.plan.joins }

func (p *pass) hasCheckedRecently() bool {
	return !p.hasJoined() && !p.plan.checked.IsZero() && p.now.Sub(p.plan.checked) < p.intervals(calmIntervals)
}

func (p *pass) noteChecked(hasPlan bool) {
	p.plan.checked, p.plan.joins = p.now, p.history.joins
	if hasPlan {
		p.plan.notBefore = p.now.Add(p.intervals(restIntervals))
	}
}

// whyNotDue says which earlier moves or plan a new one must wait for, or returns "".
func (p *pass) whyNotDue() string {
	switch {
	case p.hasJoined() && p.rules.Moves == 0:
	case p.rules.Moves > 0 || !p.isSettled():
		return "the last moves ended less than " + roughly(p.intervals(calmIntervals)) + " ago"
	case p.now.Before(p.plan.notBefore):
		return "the next plan is due in " + roughly(p.plan.notBefore.Sub(p.now))
	}
	return ""
}

// whyNotCalm says which recent event suggests that an operator is at work, or returns "".
func (p *pass) whyNotCalm(isSent bool) string {
	for _, id := range p.rules.Replaceable {
		b, _ := p.img.Broker(id)
		switch {
		case !isUp(b) || b.InControlledShutdown:
			return fmt.Sprintf("broker %d is down", id)
		case isSent && len(p.plan.items) == 0 && p.now.Sub(p.history.since(id)) < p.intervals(calmIntervals),
			len(p.plan.items) > 0 && p.history.since(id).After(p.plan.checked):
			return fmt.Sprintf("broker %d has run for less than %s", id, roughly(p.intervals(calmIntervals)))
		}
	}
	if ago, ok := p.sinceOperator(); isSent && ok && ago < p.intervals(restIntervals) {
		return "an operator has reassigned partitions within the last " + roughly(p.intervals(restIntervals))
	}
	return ""
}

// sinceOperator returns how long ago an operator last started a reassignment. The planner may have
// restarted since, so the other brokers' memory counts too.
func (p *pass) sinceOperator() (_ time.Duration, isKnown bool) {
	times := slices.Clone(p.disks.sinceOperator)
	if !p.history.reassigned.IsZero() {
		times = append(times, p.now.Sub(p.history.reassigned))
	}
	if len(times) == 0 {
		return 0, false
	}
	return slices.Min(times), true
}

// evenOut returns the moves that spread partitions over racks, and that even out the brokers if they differ too much.
func (p *pass) evenOut() []item {
	brokers, placed, parts := p.movableLayout(balancerstate.Evenness)
	p.noteUnfilledBrokers(brokers, placed)
	if off := imbalances(brokers, placed); len(off) > 0 {
		// Racks of unequal size, or a few large partitions, keep brokers from the average permanently.
		after := balance.Rebalance(brokers, placed)
		loadsAfter := loadsOf(after)
		if i := slices.IndexFunc(off, func(m imbalance) bool { return m.isReducedBy(loadsAfter) }); i >= 0 {
			return p.markRacks(itemsOf(parts, after, balancerstate.Evenness, off[i].String()))
		}
	}
	return itemsOf(parts, balance.SpreadRacks(brokers, placed), balancerstate.Racks, "")
}

// markRacks gives the more urgent reason to the items that add a rack.
func (p *pass) markRacks(items []item) []item {
	for i, it := range items {
		if p.countRacks(it.want) > p.countRacks(it.was) {
			items[i].reason = balancerstate.Racks
		}
	}
	return items
}

// noteUnfilledBrokers explains why a running broker that has too few replicas gets no more.
func (p *pass) noteUnfilledBrokers(brokers []balance.Broker, placed []balance.Partition) {
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b balance.Broker) bool { return b.Leaving })
	replicas := loadsOf(placed)[byReplicas]
	average := averageOf(brokers, replicas)
	for _, b := range brokers {
		registered, _ := p.img.Broker(protocol.NodeID(b.ID))
		switch {
		case float64(replicas[b.ID]) >= average*(1-unevenShare):
		case clusterstate.IsCordoned(registered):
			p.report.Notes = append(p.report.Notes, fmt.Sprintf(
				"Broker %d is cordoned, so it gets no replicas; unless you are removing it, run klamm config unset brokers/%[1]d cordoned.log.dirs.", b.ID))
		case lacksRoom(b):
			p.report.Notes = append(p.report.Notes, fmt.Sprintf(
				"Broker %d has few replicas, but gets no more while less than a fifth of its space is free; see whether klamm storage log strays on that broker lists logs that you can delete.", b.ID))
		}
	}
}
