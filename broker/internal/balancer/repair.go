package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

// downFor returns for how long a replica that is down has been so, and what is down.
func (p *pass) downFor(part partition, id protocol.NodeID) (_ time.Duration, isDirectory bool) {
	if b, _ := p.img.Broker(id); !isUp(b) {
		return p.now.Sub(p.history.since(id)), false
	}
	return min(p.offline.held(part.replica(id), p.now), p.now.Sub(p.history.since(id))), true
}

// lostReplica returns the first replica that has been down for the whole delay, or NoNode, and the cause of its repair.
func (p *pass) lostReplica(part partition) (lost protocol.NodeID, cause string) {
	lost = protocol.NoNode
	for _, id := range part.Replicas {
		// This times every replica that is down, so it must not end the loop.
		if why := p.causeToReplace(part, id); why != "" && lost == protocol.NoNode {
			lost, cause = id, why
		}
	}
	return lost, cause
}

// causeToReplace says for how long a replica has been down, or returns "" if that is not the whole delay.
func (p *pass) causeToReplace(part partition, id protocol.NodeID) string {
	if !p.needsRepair(part, id) {
		return ""
	}
	dir, _ := p.disks.dirOf(id, part.name())
	switch down, isDirectory := p.downFor(part, id); {
	case down < p.settings.ReplaceAfter || p.graceLeft() > 0:
		return ""
	case isDirectory && isFull(dir):
		return fmt.Sprintf("log directory of broker %d full for %s", id, roughly(down))
	case isDirectory:
		return fmt.Sprintf("replica on broker %d offline for %s", id, roughly(down))
	default:
		return fmt.Sprintf("broker %d down for %s", id, roughly(down))
	}
}

// longestGrace returns the grace period of the brokers that are still down after a wide outage.
// It also limits the grace period after an outage of the quorum.
func longestGrace(s balancerstate.Settings) time.Duration {
	return min(s.ReplaceAfter, calmIntervals*s.Interval)
}

// graceLeft returns the rest of the grace period, in which no replica counts as lost.
func (p *pass) graceLeft() time.Duration {
	left := max(0, p.history.graceEnd.Sub(p.now))
	if p.rules.WideOutage {
		return left
	}
	return max(left, p.wideOutage.Add(longestGrace(p.settings)).Sub(p.now))
}

// whyNotLost explains why a replica that is down is not replaced yet.
func (p *pass) whyNotLost() string {
	why := "a replica is replaced once it has been down for " + roughly(p.settings.ReplaceAfter)
	if left := p.graceLeft(); left > 0 {
		why += fmt.Sprintf(", but not in the next %s, because an outage of several brokers or of the controller has just ended", roughly(max(left, time.Second)))
	}
	return why
}

// needsRepair reports whether a replica is down. One that has withdrawn from an idle partition still has all records.
func (p *pass) needsRepair(part partition, id protocol.NodeID) bool {
	return balancerstate.IsDown(p.img, part.Partition, id) && (part.Leader == protocol.NoNode || !slices.Contains(part.ISR, id))
}

func (p *pass) hasReplicaDown(part partition) bool {
	return slices.ContainsFunc(part.Replicas, func(id protocol.NodeID) bool { return p.needsRepair(part, id) })
}

// loss is a replica that needs a repair.
type loss struct {
	partition
	broker protocol.NodeID
	cause  string
}

// repair replaces lost replicas, starting with the partitions that have the fewest in sync. It reports whether it can replace any.
func (p *pass) repair() (isRepairing bool) {
	var losses []loss
	for part := range p.partitions {
		if (len(part.ISR) == len(part.Replicas) && part.Leader != protocol.NoNode) || !p.hasReplicaDown(part) {
			continue
		}
		if _, isMoving := p.copying[part.name()]; isMoving {
			continue
		}
		p.ask(true)
		id, cause := p.lostReplica(part)
		if id == protocol.NoNode {
			p.addWork(balancerstate.Work{Reason: balancerstate.Repair, State: balancerstate.Waiting, Partitions: 1, Bytes: p.size(part), Why: p.whyNotLost()})
		} else if obstacle := p.check(part, balancerstate.Repair); obstacle != balancerstate.None {
			p.hold(part, balancerstate.Repair, obstacle)
		} else {
			losses = append(losses, loss{part, id, cause})
		}
	}
	if len(losses) == 0 {
		return false
	}
	slices.SortStableFunc(losses, func(a, b loss) int { return cmp.Compare(len(a.ISR), len(b.ISR)) })
	for i, to := range p.chooseTargets(losses) {
		l := losses[i]
		if to == balance.NoTarget {
			p.hold(l.partition, balancerstate.Repair, p.whyNoTarget(l.partition))
		} else {
			isRepairing = true
			p.start(l.partition, balancerstate.Move{Reason: balancerstate.Repair, From: l.broker, To: protocol.NodeID(to)}, l.cause)
		}
	}
	return isRepairing
}

func (p *pass) chooseTargets(losses []loss) []int32 {
	brokers, placed, parts := p.layout(func(partition) bool { return false })
	index := make(map[partition]int, len(parts))
	for i, part := range parts {
		index[part] = i
	}
	wanted := make([]balance.Loss, len(losses))
	for i, l := range losses {
		wanted[i] = balance.Loss{Partition: index[l.partition], Broker: int32(l.broker)}
	}
	return balance.Replace(brokers, placed, wanted)
}
