package group

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

var modelSeeds = flag.Int("modern-seeds", 60, "how many histories TestUnitsHaveOneOwnerAndGroupsSettle runs")

// simMember behaves like a client of the consumer or streams protocol.
type simMember struct {
	id, process string
	instance    *string
	epoch       int32
	topics      []string
	owned       assignment
	told        assignment // it moves to this at a later step
	failed      bool       // its next request has all fields
	call        coordinator.Token
	sentAt      time.Time // of its request
	aliveUntil  time.Time // when it gives up its units by itself
}

type simGroup struct {
	*script
	rng     *rand.Rand
	kind    string
	members []*simMember
	joined  int
	lossy   bool
}

func (g *simGroup) request(m *simMember) any {
	if g.kind == Streams {
		req := &kmsg.StreamsGroupHeartbeatRequest{
			Group: "g", MemberID: m.id, MemberEpoch: m.epoch, InstanceID: m.instance, RebalanceTimeoutMillis: 3_600_000, ProcessID: &m.process,
			ActiveTasks: m.owned.taskIDs(active), StandbyTasks: m.owned.taskIDs(standby), WarmupTasks: m.owned.taskIDs(warmup),
		}
		if m.epoch == joinEpoch {
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{"a"}}, {SubtopologyID: "1", SourceTopics: []string{"b"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c"}}},
			}}
		}
		return StreamsHeartbeat{Request: req}
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: m.id, MemberEpoch: m.epoch, InstanceID: m.instance, RebalanceTimeoutMillis: -1,
		SubscribedTopicNames: m.topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	if m.failed || m.epoch == joinEpoch {
		req.RebalanceTimeoutMillis = 3_600_000
	}
	for source, grants := range m.owned.bySource(active) {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: sourceTopic(source), Partitions: grants.partitions()})
	}
	return ConsumerHeartbeat{Request: req}
}

func (g *simGroup) heartbeat(m *simMember) {
	// The protocols take a unit that is not reported for one that will not be taken up. So only
	// giving units up may lag behind.
	if !m.told.within(m.owned) {
		m.owned = m.told
	}
	m.call, m.sentAt = g.token+1, g.now
	event := g.request(m)
	m.failed = true // until the response arrives
	g.call(event)
}

func (g *simGroup) receive(r coordinator.Reply) {
	i := slices.IndexFunc(g.members, func(m *simMember) bool { return m.call == r.To })
	if i < 0 || g.lossy && g.rng.IntN(6) == 0 {
		return
	}
	m := g.members[i]
	var grants []grant
	switch a := r.Answer.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if m.epoch = a.MemberEpoch; a.Assignment != nil {
			for _, topic := range a.Assignment.Topics {
				grants = appendGrants(grants, active, topicSource(topic.TopicID), topic.Partitions, nil, 0)
			}
			m.told = newAssignment(grants)
		}
	case StreamsHeartbeatResult:
		if m.epoch = a.Response.MemberEpoch; a.Response.ActiveTasks != nil {
			for r, all := range [][]kmsg.TaskIDs{a.Response.ActiveTasks, a.Response.StandbyTasks} {
				for _, tasks := range all {
					grants = appendGrants(grants, role(r), tasks.SubtopologyID, tasks.Partitions, nil, 0)
				}
			}
			m.told = newAssignment(grants)
		}
	default:
		if code := protocol.CodeOf(r.Err); code == protocol.ErrFencedMemberEpoch || code == protocol.ErrUnknownMemberID || code == protocol.ErrGroupIDNotFound {
			m.epoch, m.owned, m.told = joinEpoch, nil, nil
		}
		return
	}
	m.failed, m.aliveUntil = false, m.sentAt.Add(45*time.Second)
}

func (g *simGroup) subscription() []string {
	return [][]string{{"a", "b"}, {"a", "b"}, {"a"}, {"b", "c"}}[g.rng.IntN(4)]
}

func (g *simGroup) join(instance *string) {
	g.joined++
	g.members = append(g.members, &simMember{id: fmt.Sprint("m", g.joined), process: fmt.Sprint(g.rng.IntN(3)), instance: instance, topics: g.subscription()})
}

// compact keeps the last record of each key.
func (g *simGroup) compact() {
	last := make(map[string]int64)
	for i := range g.log {
		g.log[i].Offset = int64(i)
		last[string(g.log[i].Key)] = int64(i)
	}
	g.log = slices.DeleteFunc(g.log, func(r coordinator.Record) bool { return last[string(r.Key)] != r.Offset })
}

func (g *simGroup) step() {
	if len(g.members) == 0 {
		g.join(nil)
	}
	i := g.rng.IntN(len(g.members))
	switch m, n := g.members[i], g.rng.IntN(100); {
	case n < 45:
		g.heartbeat(m)
	case n < 65:
		m.owned = m.told
	case n < 73:
		g.finishTasks()
	case n < 80:
		g.advance(time.Duration(g.rng.IntN(4000)) * time.Millisecond)
	case n < 85:
		g.join([]*string{nil, new(fmt.Sprint("i", g.joined))}[g.rng.IntN(2)])
	case n < 90: // it crashes, or leaves; a static member is replaced
		g.members = slices.Delete(g.members, i, i+1)
		if m.epoch, m.owned, m.told = leaveEpoch, nil, nil; m.instance != nil {
			m.epoch = staticLeaveEpoch
			g.join(m.instance)
		}
		if n > 85 {
			g.heartbeat(m)
		}
	case n < 93:
		m.topics = g.subscription()
	case n < 94:
		g.image = growTopic(g.image, "a", topicID("a", ""), partitionCount(g.image, []string{"a"})+1)
	case n < 97:
		g.fail = protocol.ErrCoordinatorNotAvailable
	default:
		g.compact()
		g.load()
	}
}

// checkOwners fails if two live members own a unit, or a process runs a task twice.
func (g *simGroup) checkOwners() error {
	owners, hosts := map[unit]string{}, map[hostedTask]string{}
	for _, m := range g.members {
		if !g.now.Before(m.aliveUntil) && m.epoch != joinEpoch {
			m.epoch, m.owned, m.told, m.call = joinEpoch, nil, nil, 0
		}
		for _, held := range m.owned {
			task := hostedTask{m.process, held.as(active)}
			if other := owners[held.unit]; other != "" && held.role == active {
				return fmt.Errorf("%s and %s own %v", other, m.id, held.unit)
			} else if other := hosts[task]; other != "" && g.kind == Streams {
				return fmt.Errorf("%s and %s run %v", other, m.id, task)
			}
			owners[held.unit], hosts[task] = m.id, m.id
		}
	}
	return nil
}

// settle runs without faults, after which every subscribed unit must have its owner.
func (g *simGroup) settle() error {
	g.lossy, g.fail = false, nil
	for range 25 {
		for _, m := range g.members {
			g.heartbeat(m)
			g.finishTasks()
			m.owned = m.told
		}
		g.advance(3 * time.Second)
		if err := g.checkOwners(); err != nil {
			return err
		}
	}
	topics, owned := map[string]bool{}, 0
	for _, m := range g.members {
		activeUnits, _ := m.owned.split(func(u unit) bool { return u.role == active })
		if owned += len(activeUnits); g.kind == Streams {
			m.topics = []string{"a", "b"}
		}
		for _, topic := range m.topics {
			topics[topic] = true
		}
	}
	if want := partitionCount(g.image, slices.Collect(maps.Keys(topics))); owned != want || want > 0 && g.m.modern["g"].currentState() != stable {
		return fmt.Errorf("%d of %d units are owned, and the group is %s", owned, want, g.m.modern["g"].currentState())
	}
	return nil
}

// Responses are lost, appends fail, assignments arrive late, and the coordinator loads
// compacted logs.
func TestUnitsHaveOneOwnerAndGroupsSettle(t *testing.T) {
	for seed := range uint64(*modelSeeds) {
		g := &simGroup{script: newScript(), rng: rand.New(rand.NewPCG(seed, 2)), kind: []string{Consumer, Streams}[seed%2], lossy: true}
		g.quiet, g.holdsTasks, g.onReply, g.cfg.Memory = true, true, g.receive, NewMemory(1<<30)
		g.static["group.streams.num.standby.replicas"] = "1"
		for _, topic := range []string{"a", "b", "c"} {
			g.image = growTopic(g.image, topic, topicID(topic, ""), 3)
		}
		g.load()
		for step := range 300 {
			g.step()
			if err := g.checkOwners(); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
		if err := g.settle(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		g.advance(11 * time.Minute)
		if used := g.cfg.Memory.Used(); used != 0 {
			t.Fatalf("seed %d: %d bytes are charged after the group has expired", seed, used)
		}
	}
}
