package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/group/topology"
	"github.com/klamm/klamm/internal/wire/explain"
)

// maxWaits limits what a report lists as being waited for.
const maxWaits = 100

// explain returns the report on a group that exists.
func (t *turn) explain(name string) *explain.Group {
	r := &explain.Group{Now: t.now, Since: t.loadedAt, Rebalances: []explain.Rebalance{}}
	var waits []explain.Wait
	if g := t.modern[name]; g != nil {
		r.Type, r.State, r.Epoch, r.Members = g.kind, string(g.currentState()), g.epoch, len(g.members)
		waits = append(t.groupWaits(g), t.memberWaits(g)...)
	} else {
		g := t.groups[name]
		r.Type, r.State, r.Epoch, r.Members = Classic, string(g.state), g.generation, len(g.members)
		waits = classicWaits(g)
	}
	r.Waiting = append([]explain.Wait{}, waits[:min(len(waits), maxWaits)]...)
	r.OmittedWaiting = len(waits) - len(r.Waiting)
	if h := t.histories[name]; h != nil {
		r.Rebalances = h.rebalances
	}
	return r
}

func classicWaits(g *group) (waits []explain.Wait) {
	if g.state == preparing && g.previous == empty {
		return []explain.Wait{{For: "more members, during the initial rebalance delay"}}
	}
	deadline := time.UnixMilli(g.sinceMs).Add(ms(g.rebalanceTimeoutMs()))
	for _, m := range g.members {
		wait := explain.Wait{Member: explainMember(m.id, m.instance, m.clientID, m.clientHost), Deadline: deadline}
		switch {
		case g.state == preparing && !m.awaitsJoin():
			wait.For = "to rejoin"
		case g.state == completing && m.id == g.leader:
			wait.For = "to send the assignment, as the leader"
		default:
			continue
		}
		waits = append(waits, wait)
	}
	if g.state == preparing && len(g.pendingJoin) > 0 {
		waits = append(waits, explain.Wait{For: fmt.Sprintf("%d new members to join with the IDs that they were given", len(g.pendingJoin)), Deadline: deadline})
	}
	return waits
}

var topologyWaits = map[topology.StatusCode]string{
	topology.MissingSourceTopics:          "source topics to be created",
	topology.MissingInternalTopics:        "internal topics to be created",
	topology.IncorrectlyPartitionedTopics: "topics with the partition counts that the topology needs",
}

func (t *turn) groupWaits(g *modernGroup) (waits []explain.Wait) {
	if len(g.members) == 0 {
		return nil
	}
	if g.streams.topology != nil {
		if problem := t.layoutOf(&g.streams).Problem; problem != nil {
			waits = append(waits, explain.Wait{For: topologyWaits[problem.Code]})
		}
	}
	if len(g.share.initializing) > 0 {
		waits = append(waits, explain.Wait{For: "share coordinators to initialize new partitions"})
	}
	switch {
	case g.atMemoryLimit:
		waits = append(waits, explain.Wait{For: "room under the broker's memory limit for groups"})
	case g.streams.starting:
		waits = append(waits, explain.Wait{For: "more members, during the initial rebalance delay", Deadline: g.waitingUntil})
	case g.assignmentEpoch < g.epoch:
		waits = append(waits, explain.Wait{For: "the next assignment", Deadline: g.waitingUntil})
	}
	return waits
}

// memberWaits lists first the members that hold up others.
func (t *turn) memberWaits(g *modernGroup) []explain.Wait {
	var blocking, others []explain.Wait
	for _, m := range g.sortedMembers() {
		wait := explain.Wait{Member: explainMember(m.id, m.instance, m.clientID, m.clientHost), Deadline: m.lastHeartbeat.Add(t.sessionTimeout(g, m))}
		if !m.deadline.IsZero() && m.deadline.Before(wait.Deadline) {
			wait.Deadline = m.deadline
		}
		_, surplus := m.assigned.split(g.targets[m.id].has)
		switch {
		case m.epoch == staticLeaveEpoch:
			wait.For = "to return; it has left as a static member"
			blocking = append(blocking, wait)
		case m.phase == unrevoked:
			wait.For = "to give up " + g.countUnits(m.revoking)
			blocking = append(blocking, wait)
		case m.epoch != g.assignmentEpoch && len(surplus) > 0 && g.kind != Share:
			wait.For = "to send a heartbeat, and then to give up " + g.countUnits(surplus)
			blocking = append(blocking, wait)
		case m.epoch != g.assignmentEpoch, m.phase != settled && !g.isBlocked(m):
			wait.For = "to send a heartbeat and receive its assignment"
			others = append(others, wait)
		}
	}
	return slices.Concat(blocking, others)
}

func (g *modernGroup) countUnits(a assignment) string {
	noun := "partition"
	if g.kind == Streams {
		noun = "task"
	}
	if len(a) == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", len(a), noun)
}

// isBlocked reports whether another member still owns a unit of m's target.
func (g *modernGroup) isBlocked(m *modernMember) bool {
	return slices.ContainsFunc(g.targets[m.id], func(wanted grant) bool { return !m.assigned.has(wanted.unit) && !g.isFree(m, wanted.unit) })
}
