package group

import (
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/group/assignor"
)

// plan computes a target assignment from a snapshot of a group, off the machine's goroutine.
type plan struct {
	// units is how many units it assigns, at most.
	units int
	// run returns one assignment per member, in the order of sortedMembers.
	run func() []assignment
}

// assigned is the result of a plan.
type assigned struct {
	group        *modernGroup
	epoch        int32
	replacements int
	members      []string
	targets      []assignment
	then         func(*turn)
}

// assignmentDue is the event of the timer that ends a wait for more changes.
type assignmentDue struct{ group *modernGroup }

// delayAssignment keeps the group from computing an assignment for some time.
func (t *turn) delayAssignment(g *modernGroup, by time.Duration) {
	g.waitingUntil = t.now.Add(by)
	t.timer("assign "+g.name, by, assignmentDue{g})
}

// maybeAssign computes a target assignment if the group needs one, and then calls then. It
// calls then at once if an assignment is being computed, or has just been.
func (t *turn) maybeAssign(g *modernGroup, then func(*turn)) {
	if g.assignmentEpoch >= g.epoch || g.computing || !g.waitingUntil.IsZero() {
		then(t)
		return
	}
	interval := t.membership(g).AssignmentInterval
	// Another broker's clock may have set assignedMs.
	if wait := min(time.UnixMilli(g.assignedMs).Add(interval).Sub(t.now), interval); wait > 0 && g.assignedMs != 0 {
		t.delayAssignment(g, wait)
		then(t)
		return
	}
	t.startPlan(g, then)
}

func (t *turn) assignAfterDelay(g *modernGroup) {
	g.waitingUntil, g.streams.starting = time.Time{}, false
	if t.modern[g.name] == g && g.assignmentEpoch < g.epoch && !g.computing {
		t.startPlan(g, func(*turn) {})
	}
}

func (t *turn) startPlan(g *modernGroup, then func(*turn)) {
	members := g.sortedMembers()
	var p plan
	if g.kind == Streams {
		p = t.planTasks(g, members)
	} else {
		p = t.planPartitions(g, members)
	}
	for _, target := range g.targets {
		p.units -= len(target)
	}
	if g.atMemoryLimit = !t.mayGrow(g.name, p.units*(heldOverhead+targetOverhead)); g.atMemoryLimit {
		then(t)
		return
	}
	result := assigned{group: g, epoch: g.epoch, replacements: g.replacements, then: then}
	for _, m := range members {
		result.members = append(result.members, m.id)
	}
	g.computing = true
	t.out.Tasks = append(t.out.Tasks, func() any {
		result.targets = p.run()
		return result
	})
}

// storeAssignment writes the targets that have changed. If members have come or gone meanwhile,
// the group epoch has risen, and another assignment follows.
func (t *turn) storeAssignment(e assigned) {
	g := e.group
	g.computing = false
	if t.modern[g.name] != g || g.assignmentEpoch >= e.epoch || g.replacements != e.replacements {
		e.then(t)
		return
	}
	for i, id := range e.members {
		if old, ok := g.targets[id]; g.members[id] != nil && (!ok || !old.sameUnits(e.targets[i])) {
			t.add(g.targetRecord(id, e.targets[i]))
		}
	}
	// The epoch comes last. Without it the targets are incomplete, but ownership stays exclusive.
	t.add(g.targetEpochRecord(e.epoch, nowMs(t.now)))
	t.out.Split = true
	t.then(func(t *turn, _ error) { e.then(t) }) // after a failure, the next heartbeat tries again
}

// assignorOf returns the assignor that most members prefer, with changes applied to their votes.
func (m *Machine) assignorOf(g *modernGroup, changes counts[string]) string {
	if g.kind == Share {
		return "simple"
	}
	available := m.settingsOf(g).Consumer.Assignors
	return slices.MaxFunc(available, func(a, b string) int { return g.assignors[a] + changes[a] - g.assignors[b] - changes[b] })
}

var partitionAssignors = map[string]func([]assignor.Topic, []assignor.Member) [][]assignor.Partition{
	"uniform": assignor.Uniform, "range": assignor.Range, "simple": assignor.Shared,
}

// planPartitions plans for a consumer or share group.
func (t *turn) planPartitions(g *modernGroup, members []*modernMember) plan {
	img, names, assign := t.cfg.Broker.Image(), g.subscribedTopics(nil, nil, nil), partitionAssignors[t.assignorOf(g, nil)]
	isShare, initialized := g.kind == Share, maps.Clone(g.share.initialized)
	subscribed, previous := make([][2][]string, len(members)), make([]assignment, len(members))
	for i, m := range members {
		subscribed[i], previous[i] = [2][]string{m.topics, g.matches[m.pattern]}, g.targets[m.id]
	}
	return plan{units: partitionCount(img, names), run: func() []assignment {
		topics, index := make([]assignor.Topic, len(names)), make(map[string]int, len(names))
		for i, name := range names {
			index[name] = i
			if topic, ok := img.Topic(name); ok {
				topics[i].Source = topicSource(topic.ID)
				topics[i].Partitions = allPartitions(topic)
				if isShare {
					topics[i].Partitions = initialized[topic.ID].Partitions
				}
			}
		}
		inputs := make([]assignor.Member, len(subscribed))
		for i := range inputs {
			inputs[i].Previous = previous[i].forAssignor(active)
			for _, name := range slices.Concat(subscribed[i][:]...) {
				inputs[i].Topics = append(inputs[i].Topics, index[name])
			}
			slices.Sort(inputs[i].Topics)
			inputs[i].Topics = slices.Compact(inputs[i].Topics)
		}
		return fromAssignor(assign(topics, inputs))
	}}
}

func (a assignment) forAssignor(r role) (partitions []assignor.Partition) {
	for _, g := range a {
		if g.role == r {
			partitions = append(partitions, assignor.Partition{Source: g.source, Index: g.partition})
		}
	}
	return partitions
}

// fromAssignor takes the members' partitions for each role.
func fromAssignor(byRole ...[][]assignor.Partition) []assignment {
	targets := make([]assignment, len(byRole[active]))
	for i := range targets {
		var grants []grant
		for r, byMember := range byRole {
			for _, p := range byMember[i] {
				grants = append(grants, grant{unit: unit{p.Source, p.Index, role(r)}})
			}
		}
		targets[i] = newAssignment(grants)
	}
	return targets
}
