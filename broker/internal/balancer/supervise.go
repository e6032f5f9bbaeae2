package balancer

import (
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/balancerstate"
	"github.com/klamm/klamm/protocol"
)

const (
	isStalled balancerstate.Obstacle = "is copied no faster than it grows; raise " + balancerstate.RateKey + ", or check the replication throttles"
	isStuck   balancerstate.Obstacle = "has no leader, so its move can neither end nor be cancelled; see klamm partition recover"
	staysDown balancerstate.Obstacle = "has its new replica, and keeps the old one until the others are in sync"
)

// lag is what a new replica lacks, and since when it has not lacked less.
type lag struct {
	bytes int64
	since time.Time
}

// supervise looks after the moves in progress. It returns their partitions.
func (p *pass) supervise() (moving map[protocol.TopicPartition]bool) {
	moving = make(map[protocol.TopicPartition]bool)
	progress := make(map[replicaName]lag)
	for _, e := range balancerstate.Entries(p.img) {
		if e.State == nil {
			p.ended = append(p.ended, e)
			continue
		}
		p.ask(true)
		t, _ := p.img.Topic(e.Topic)
		part := partition{t, e.State}
		now := lag{p.lacking(part, e.To), p.now}
		if best, known := p.progress[part.replica(e.To)]; known && best.bytes <= now.bytes {
			now = best
		}
		progress[part.replica(e.To)], moving[e.TopicPartition] = now, true
		p.superviseMove(part, e.Move, p.now.Sub(now.since))
	}
	p.progress = progress
	return moving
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

// superviseMove cancels, changes or reports one move. idle is the time since its last progress.
func (p *pass) superviseMove(part partition, m balancerstate.Move, idle time.Duration) {
	if cause := p.causeToCancel(part, m, idle); cause != "" && m.MayCancel(part.Partition) {
		p.send(part, balancerstate.Cancel, m, "move cancelled, because "+cause)
		p.plan.abandon(p.now.Add(p.intervals(restIntervals)))
		p.isBusy = true
		return
	}
	if down, cause := p.lostReplica(part); down != protocol.NoNode && down != m.To && p.mayStart(balancerstate.Repair) {
		// A repair whose old replica is still down ends by itself, and the next one replaces any other.
		isRepairing := m.Reason == balancerstate.Repair && balancerstate.IsDown(p.img, part.Partition, m.From)
		repair := balancerstate.Move{Reason: balancerstate.Repair, From: down, To: m.To}
		if !isRepairing && p.check(part, repair.Reason) == balancerstate.None && p.rules.Check(part.topic, part.Partition, repair) == balancerstate.None {
			p.send(part, balancerstate.Replace, repair, cause)
			m = repair
		}
	}
	switch {
	case part.Leader == protocol.NoNode:
		p.hold(part, m.Reason, isStuck)
	case slices.Contains(part.ISR, m.To):
		p.addWork(balancerstate.Work{Reason: m.Reason, State: balancerstate.Waiting, Partitions: 1, Why: string(staysDown), Topic: part.topic.Name, Partition: part.ID})
	case idle >= p.intervals(calmIntervals):
		p.hold(part, m.Reason, isStalled)
	default:
		p.isBusy = true
		p.addWork(balancerstate.Work{Reason: m.Reason, State: balancerstate.Copying, Partitions: 1, Bytes: p.lacking(part, m.To)})
	}
}

// causeToCancel says why a move should end without its new replica, or returns "".
func (p *pass) causeToCancel(part partition, m balancerstate.Move, idle time.Duration) string {
	isRepair := m.Reason == balancerstate.Repair
	trouble := ""
	switch space := p.space(m.To); {
	case isRepair && slices.Contains(part.ISR, m.From):
		return fmt.Sprintf("broker %d is in sync again", m.From)
	case balancerstate.IsDown(p.img, part.Partition, m.To):
		trouble = "is down"
	case !isRepair && p.disks.isShort(m.To), space != nil && p.freeOfReserve(m.To) == 0:
		trouble = "is short of space"
	}
	if trouble != "" && p.troubled.held(part.replica(m.To), p.now) >= p.intervals(troubleIntervals) {
		return fmt.Sprintf("broker %d %s", m.To, trouble)
	}
	if !isRepair && idle >= p.intervals(calmIntervals) {
		if m.MayCancel(part.Partition) {
			p.plan.stalled = m.Reason
		}
		return "it made no progress for " + roughly(idle)
	}
	return ""
}

// freeOfReserve returns what a broker that has responded can take now.
func (p *pass) freeOfReserve(id protocol.NodeID) (bytes int64) {
	for _, d := range p.disks.brokers[id].online {
		bytes += d.UsableBytes()
	}
	return bytes
}
