package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

const (
	isStalled  balancerstate.Obstacle = "is copied no faster than it grows; raise " + config.BalancerRateKey + ", or check the replication throttles"
	isStuck    balancerstate.Obstacle = "has no leader, so its move can neither end nor be cancelled; see klamm partition recover"
	isEligible balancerstate.Obstacle = "keeps a new replica that is out of sync, because it may have acknowledged records; bring the replicas back in sync"
	staysDown  balancerstate.Obstacle = "has its new replica, and keeps the old one until the others are in sync"
	isEnding   balancerstate.Obstacle = "is ending its move; the next check shows whether it needs another"
)

// lag is what a new replica lacks, and since when it has not lacked less.
type lag struct {
	bytes int64
	since time.Time
	// isStalled stays set until the replica itself makes progress.
	isStalled bool
}

// unmeasured is the lag of a replica that is in sync, or whose size is not yet known.
const unmeasured = math.MaxInt64

// supervise looks after the moves in progress.
func (p *pass) supervise() {
	p.copying = make(map[protocol.TopicPartition]bool)
	var moving []balancerstate.Entry
	hasEnded := false
	for _, e := range balancerstate.Entries(p.img) {
		if e.State != nil {
			moving = append(moving, e)
			continue
		}
		p.ended = append(p.ended, e)
		if !e.TakenOver {
			p.plan.lastMove, hasEnded = p.now, true
		}
	}
	if hasEnded {
		// The other moves get a larger share of the rate now, so their progress is measured anew.
		maps.DeleteFunc(p.progress, func(_ replicaName, l lag) bool { return !l.isStalled })
	}
	latest := p.measureProgress(moving)
	for _, e := range moving {
		part := p.partitionOf(e)
		least := p.progress[part.replica(e.To)]
		idle := p.now.Sub(least.since)
		if !least.isStalled {
			idle = min(idle, p.now.Sub(latest)) // a move may fall behind while others use the rate
		}
		least.isStalled = idle >= p.stallsAfter()
		p.progress[part.replica(e.To)] = least
		p.copying[e.TopicPartition] = p.superviseMove(part, e.Move, idle)
	}
}

func (p *pass) partitionOf(e balancerstate.Entry) partition {
	t, _ := p.img.Topic(e.Topic)
	return partition{t, e.State}
}

// measureProgress updates the progress of the moves, and returns when any of them last made some.
func (p *pass) measureProgress(moving []balancerstate.Entry) (latest time.Time) {
	progress := make(map[replicaName]lag)
	for _, e := range moving {
		p.ask(true)
		part := p.partitionOf(e)
		least := p.leastLag(part, e.To)
		progress[part.replica(e.To)] = least
		if least.bytes != unmeasured && least.since.After(latest) {
			latest = least.since
		}
	}
	p.progress = progress
	return latest
}

// leastLag returns the progress of a new replica.
func (p *pass) leastLag(part partition, id protocol.NodeID) lag {
	least, known := p.progress[part.replica(id)]
	if !known || part.Leader == protocol.NoNode || slices.Contains(part.ISR, id) {
		least = lag{bytes: unmeasured, since: p.now}
	}
	// Without both sizes, the lag would seem to be 0, and never to shrink afterwards.
	isMeasured := p.disks.brokers[part.Leader] != nil && p.disks.brokers[id] != nil && !slices.Contains(part.ISR, id)
	if bytes := p.lacking(part, id); isMeasured && bytes < least.bytes {
		return lag{bytes: bytes, since: p.now}
	}
	return least
}

// forget removes the records of moves that have ended, or that an operator took over an hour ago.
func (p *pass) forget() {
	hasStep := make(map[protocol.TopicPartition]bool)
	for _, st := range p.steps {
		hasStep[st.TopicPartition] = true
	}
	for _, e := range p.ended {
		t, exists := p.img.Topic(e.Topic)
		isHeld := exists && e.TakenOver && t.ID.String() == e.TopicID && p.takenOver.held(replicaName{t.ID, e.Partition, e.To}, p.now) < p.intervals(restIntervals)
		// The controller takes one step for a partition at a time.
		if !isHeld && !hasStep[e.TopicPartition] {
			p.steps = append(p.steps, step{TopicPartition: e.TopicPartition, Step: balancerstate.Step{Action: balancerstate.Forget, Move: e.Move, Cause: "move ended"}})
		}
	}
}

// superviseMove cancels, changes or reports one move, and returns whether it is copying. idle is the time since its last progress.
func (p *pass) superviseMove(part partition, m balancerstate.Move, idle time.Duration) bool {
	cause := p.causeToCancel(part, m, idle)
	if cause != "" && m.MayCancel(part.Partition) {
		p.send(part, balancerstate.Cancel, m, "move cancelled, because "+cause)
		p.plan.abandon(p.now.Add(p.intervals(restIntervals)))
		p.isBusy = true
		p.await(part, m.Reason, isEnding)
		return false
	}
	lost, lossCause := p.lostReplica(part) // which also times the replicas that are down
	if p.maybeConfirm(part, m) {
		p.isBusy = true
		p.await(part, m.Reason, isEnding)
		return false
	}
	m = p.maybeRepairInstead(part, m, lost, lossCause)
	switch isInSync := slices.Contains(part.ISR, m.To); {
	case part.Leader == protocol.NoNode:
		p.hold(part, m.Reason, isStuck)
	case isInSync && p.waiting.held(part.replica(m.To), p.now) < p.settings.ReplaceAfter+p.intervals(calmIntervals):
		p.await(part, m.Reason, staysDown)
	case isInSync:
		p.hold(part, m.Reason, staysDown)
	case cause != "":
		p.hold(part, m.Reason, isEligible)
	case idle >= p.stallsAfter():
		p.hold(part, m.Reason, isStalled)
	default:
		p.isBusy, p.plan.lastMove = true, p.now
		p.addWork(balancerstate.Work{Reason: m.Reason, State: balancerstate.Copying, Partitions: 1, Bytes: p.lacking(part, m.To)})
		return true
	}
	return false
}

// maybeConfirm ends a repair that has its copy, and waits only because another replica is out of sync.
// It does so even while no repair may start: the old replica would otherwise count toward a wide outage for ever.
func (p *pass) maybeConfirm(part partition, m balancerstate.Move) bool {
	if !balancerstate.Confirms(p.img, part.topic, part.Partition, m) || !m.MayComplete(nil, part.ISR, true) {
		return false
	}
	cause := p.causeToReplace(part, m.From)
	if cause == "" || p.checkReports(part, m.Reason) != balancerstate.None {
		return false
	}
	p.send(part, balancerstate.Replace, m, cause)
	return true
}

// maybeRepairInstead makes a move replace a replica that has been down for the whole delay, and returns the move.
func (p *pass) maybeRepairInstead(part partition, m balancerstate.Move, lost protocol.NodeID, cause string) balancerstate.Move {
	repair := balancerstate.Move{Reason: balancerstate.Repair, From: lost, To: m.To}
	switch isInSync := slices.Contains(part.ISR, m.To); {
	case lost == protocol.NoNode || !p.mayStart(repair.Reason):
	case isInSync && !repair.MayComplete(nil, part.ISR, true):
	case !isInSync && m.Reason == balancerstate.Repair && p.needsRepair(part, m.From): // it ends by itself, and the next one replaces any other
	case p.check(part, repair.Reason) == balancerstate.None && p.rules.Check(part.topic, part.Partition, repair) == balancerstate.None:
		p.send(part, balancerstate.Replace, repair, cause)
		return repair
	}
	return m
}

// causeToCancel says why a move should end without its new replica, or returns "".
func (p *pass) causeToCancel(part partition, m balancerstate.Move, idle time.Duration) string {
	isRepair := m.Reason == balancerstate.Repair
	if isRepair && slices.Contains(part.ISR, m.From) {
		return fmt.Sprintf("broker %d is in sync again", m.From)
	}
	trouble := p.troubleOfTarget(part, m)
	if trouble != "" && p.troubled.held(part.replica(m.To), p.now) >= p.intervals(troubleIntervals) {
		return fmt.Sprintf("broker %d %s", m.To, trouble)
	}
	if !isRepair && idle >= p.stallsAfter() {
		if m.MayCancel(part.Partition) {
			p.plan.stalled, p.plan.stalledRate = m.Reason, p.settings.BytesPerSecond
		}
		return "it made no progress for " + roughly(idle)
	}
	return ""
}

// troubleOfTarget says what is wrong with the broker of a move's new replica, or returns "". The metadata
// marks a replica in the same way whether its directory is full, it is damaged, or it is offline.
func (p *pass) troubleOfTarget(part partition, m balancerstate.Move) string {
	b, _ := p.img.Broker(m.To)
	dir, hasLog := p.disks.dirOf(m.To, part.name())
	if d := p.disks.brokers[m.To]; !hasLog && d != nil && len(d.online) > 0 {
		// A broker without space may be unable to create the log.
		dir = slices.MaxFunc(d.online, func(a, b balance.Disk) int { return cmp.Compare(a.FreeBytes, b.FreeBytes) })
	}
	switch {
	case !isUp(b):
		return "is down"
	case isFull(dir), isShort(dir) && m.Reason != balancerstate.Repair:
		return "is short of space"
	case !balancerstate.IsDown(p.img, part.Partition, m.To):
		return ""
	case p.disks.damaged[part.name()]:
		return "has a damaged replica"
	}
	return "has taken the new replica offline"
}
