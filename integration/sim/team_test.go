package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

const (
	teamGroup = "team"
	teamSize  = 4
	// memberTimeout is the session timeout and the rebalance timeout of all members. A
	// JoinGroup that waits for it still gets its response within clientTimeout.
	memberTimeout   = 2503 * time.Millisecond
	memberHeartbeat = 300 * time.Millisecond
)

// teamTopics are those that all members subscribe to. Their partitions grow.
var teamTopics = []string{"safe0", "safe1"}

// team is one group of members, and the checks of what they own and commit. It belongs to
// the driver.
type team struct {
	w       *world
	members []*member
	// classicShare is how many of ten members use the classic protocol.
	classicShare int
	joins        int
	// offsets counts the commits. Each commits the next number, so offsets only rise.
	offsets int64
	// committed has the highest offset of a partition that was acknowledged or read.
	committed map[protocol.TopicPartition]commit
	lastOwner map[protocol.TopicPartition]*member
	dissolved bool
}

type commit struct {
	offset int64
	by     *member // nil if it was only read
}

func startTeam(w *world) *team {
	t := &team{
		w: w, members: make([]*member, teamSize), classicShare: []int{0, 3, 5, 7}[w.rng.IntN(4)],
		committed: map[protocol.TopicPartition]commit{}, lastOwner: map[protocol.TopicPartition]*member{},
	}
	for seat := range t.members {
		w.act(func(a *actor) {
			for a.sleep(0, 3*time.Second); !a.ended && !t.dissolved; a.sleep(0, 1500*time.Millisecond) {
				t.members[seat] = t.newMember(a, seat)
				t.members[seat].live()
			}
		})
	}
	w.act(func(a *actor) {
		for ; !a.ended && !t.dissolved; a.sleep(50*time.Millisecond, 300*time.Millisecond) {
			t.checkOffsets(a)
		}
	})
	return t
}

func (t *team) newMember(a *actor, seat int) *member {
	t.joins++
	m := &member{actor: a, team: t, name: fmt.Sprintf("member%03d", t.joins), classic: t.w.rng.IntN(10) < t.classicShare}
	if !m.classic && seat%2 == 0 {
		m.instance = new(fmt.Sprint("seat", seat))
	}
	if before := t.members[seat]; before != nil && before.epoch == staticLeaveEpoch {
		m.returning = m.instance != nil
	}
	return m
}

// ask sends a request to the coordinator. The response is nil if there is none, or if the
// coordinator was deposed meanwhile. late says that the request may still take effect.
func (t *team) ask(a *actor, req kmsg.Request) (resp kmsg.Response, late bool) {
	before, ok := offsetsPartition(t.w.check.newestImage())
	if !ok || before.Leader == protocol.NoNode {
		return nil, false
	}
	n := t.w.node(before.Leader)
	life := n.running()
	if resp = a.call(n, req); resp == nil {
		return nil, life != nil && n.running() == life
	}
	if after, _ := offsetsPartition(t.w.check.newestImage()); after.LeaderEpoch != before.LeaderEpoch {
		return nil, false
	}
	return resp, false
}

// partitions returns those of the team's topics, in order.
func (t *team) partitions() (all []protocol.TopicPartition) {
	for _, name := range teamTopics {
		if topic, ok := t.w.check.newestImage().Topic(name); ok {
			for p := range topic.Partitions() {
				all = append(all, protocol.TopicPartition{Topic: name, Partition: p.ID})
			}
		}
	}
	return all
}

func (t *team) topicID(name string) protocol.UUID {
	topic, _ := t.w.check.newestImage().Topic(name)
	return topic.ID
}

func (t *team) topicName(id protocol.UUID) string {
	at := slices.IndexFunc(teamTopics, func(name string) bool { return has(t.w.check.newestImage(), name) && t.topicID(name) == id })
	return teamTopics[at]
}

// checkOwner is called when a member's partitions or its lease have changed.
func (t *team) checkOwner(m *member) {
	counts := &t.w.check.counts
	for _, tp := range m.partitions {
		if !m.owns(tp) {
			continue
		}
		for _, other := range t.members {
			if other != nil && other != m && other.owns(tp) {
				t.w.failf("two owners: %s is assigned to %v while %v owns it", tp, m, other)
			}
		}
		switch before := t.lastOwner[tp]; {
		case before == nil, before == m:
		case before.classic != m.classic:
			counts.mixedHandovers++
		case m.classic:
			counts.classicHandovers++
		default:
			counts.consumerHandovers++
		}
		t.lastOwner[tp] = m
	}
}

// observe records that an offset is committed.
func (t *team) observe(tp protocol.TopicPartition, c commit) {
	if c.offset > t.committed[tp].offset || c.offset == t.committed[tp].offset && c.by != nil {
		t.committed[tp] = c
	}
}

// checkOffsets reads the group's offsets, and reports whether the coordinator served them.
func (t *team) checkOffsets(a *actor) bool {
	partitions := t.partitions()
	want := make([]int64, len(partitions))
	for i, tp := range partitions {
		want[i] = t.committed[tp].offset
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: teamGroup, MemberEpoch: -1}}
	r, _ := t.ask(a, req)
	resp, ok := r.(*kmsg.OffsetFetchResponse)
	if !ok || resp.Groups[0].ErrorCode != 0 {
		return false
	}
	got := map[protocol.TopicPartition]int64{}
	for _, topic := range resp.Groups[0].Topics {
		name := topic.Topic
		if name == "" {
			name = t.topicName(topic.TopicID)
		}
		for _, p := range topic.Partitions {
			got[protocol.TopicPartition{Topic: name, Partition: p.Partition}] = p.Offset
		}
	}
	for i, tp := range partitions {
		if got[tp] < min(want[i], t.w.check.offsetLimit(tp)) {
			t.w.failf("a committed offset went back: %s had %d and has %d", tp, want[i], got[tp])
		}
		t.observe(tp, commit{offset: got[tp]})
	}
	return true
}

// unowned returns a partition without an owner, or "".
func (t *team) unowned() string {
	for _, tp := range t.partitions() {
		if !slices.ContainsFunc(t.members, func(m *member) bool { return m != nil && m.owns(tp) }) {
			return tp.String()
		}
	}
	return ""
}

// awaitSettled requires the healed cluster to admit all members, assign all partitions and
// serve the offsets. Then the members end.
func (t *team) awaitSettled() {
	settled := func() bool {
		return t.unowned() == "" && !slices.ContainsFunc(t.members, func(m *member) bool { return m == nil || !m.leased() })
	}
	if t.w.drive(time.Minute, settled); !settled() {
		t.w.failf("the group of the healed cluster has not settled: %s has no owner, and the members are %v", cmp.Or(t.unowned(), "no partition"), t.members)
	}
	served := false
	t.w.act(func(a *actor) {
		for !a.ended && !t.checkOffsets(a) {
			a.sleep(0, time.Second)
		}
		served = true
	})
	if t.w.drive(time.Minute, func() bool { return served }); !served {
		t.w.failf("the coordinator of the healed cluster does not serve the offsets of the members")
	}
	t.dissolved = true
	// The replicas are compared at rest, so all sessions must have expired.
	t.w.drive(clientTimeout+4*memberTimeout, nil)
	t.w.drive(time.Minute, t.w.check.whole)
}
