//go:build integration

package upgrade

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// Live groups move between a Kafka and a klamm broker in different racks. The group
// coordinator and the share coordinator move together, or to opposite sides.
func TestMixedGroupsMoveBetweenKinds(t *testing.T) {
	harness.Soak(t)
	brokers := []harness.Kind{harness.Kafka, harness.Klamm}
	c := harness.StartSplit(t, kinds(1, harness.Klamm), kinds(2, harness.Klamm), groupSettings(2, "log.cleaner.backoff.ms=100")...)
	// Racks are configured on stopped nodes, so Kafka starts last and only once.
	for i, rack := range []string{"west", "east"} {
		n := c.Nodes[i]
		n.Stop()
		n.Configure("broker.rack=" + rack)
		n.Become(brokers[i])
		n.Restart()
	}
	createCoordinatorTopics(newWorld(t, c))
	for _, compacted := range []bool{false, true} {
		for i, kind := range brokers {
			run := func(name string, test func(m *mover, name string)) {
				name = fmt.Sprintf("%s-from-%s-compacted-%t", name, kind, compacted)
				t.Run(name, func(t *testing.T) {
					m := &mover{World: newWorld(t, c), topic: name, at: int32(2 - i), compacted: compacted}
					m.CreateOn(name, []int32{1, 2}, []int32{2, 1})
					m.swap()
					test(m, name)
				})
			}
			for _, groupType := range grouptest.Types {
				run("stable-"+string(groupType), func(m *mover, name string) { m.moveStableGroup(groupType, name) })
			}
			for _, h := range histories {
				run(h.name, func(m *mover, name string) { h.run(history{World: m.World, pause: m.swap}, name) })
			}
		}
	}
	verifyReplicas(newWorld(t, c), protocol.OffsetsTopic, protocol.ShareGroupStateTopic)
	expectNoCoordinatorFailure(t, c.Node(1))
}

// coordinatorFailure matches what Kafka logs when it cannot load or replay a record.
var coordinatorFailure = regexp.MustCompile(`(?m)^.*(Failed to load|[Rr]eplaying record|[Uu]nknown record|Deserialization|Illegal(State|Argument)Exception|NullPointerException).*$`)

func expectNoCoordinatorFailure(t *testing.T, kafka *harness.Node) {
	t.Helper()
	for _, line := range coordinatorFailure.FindAllString(kafka.Log(), 10) {
		// The tests move leaders, and Kafka logs this if it is still loading the partition then.
		if !strings.Contains(line, "because the partition is not online or is no longer the leader") {
			t.Errorf("Kafka logged: %s", line)
		}
	}
}

// createCoordinatorTopics has both internal topics created by their first use.
func createCoordinatorTopics(w *harness.World) {
	w.CreateOn("first", []int32{1, 2})
	grouptest.Settle(1, grouptest.Join(w, grouptest.Share, "first", "a", "first"))
}

// mover moves the coordinators, and the leader of the first partition of a topic.
type mover struct {
	*harness.World
	topic     string
	at        int32 // the broker with the group coordinator
	compacted bool  // __consumer_offsets is compacted before each move
}

// swap moves everything to the other broker.
func (m *mover) swap() {
	m.T.Helper()
	m.at = 3 - m.at
	here, there := []int32{m.at, 3 - m.at}, []int32{3 - m.at, m.at}
	shareState := here
	if m.compacted {
		m.compact()
		shareState = there
	}
	for topic, replicas := range map[string][][]int32{protocol.OffsetsTopic: {here}, protocol.ShareGroupStateTopic: {shareState}, m.topic: {here, there}} {
		m.AwaitISR(topic, 1, 2)
		moveAndAwait(m.World, topic, replicas...)
		electPreferred(m.World, topic)
	}
	harness.AwaitReplayed(m.T, m.Nodes)
	// Kafka's coordinator listens to the high watermark only after it has loaded. If it misses
	// the last advance, heartbeats time out until the next write.
	if m.Node(m.at).Kind == harness.Kafka {
		m.Commit("filler", m.topic, 1)
	}
}

// compact waits until both brokers have compacted all present records of __consumer_offsets.
func (m *mover) compact() {
	m.T.Helper()
	m.SetTopicConfigs(protocol.OffsetsTopic, harness.EagerCompaction...)
	end := m.Ends(protocol.OffsetsTopic)[0]
	m.Await("the compaction of "+protocol.OffsetsTopic, func() bool {
		m.Commit("filler", m.topic, 1) // Kafka rolls a segment only on an append.
		return !slices.ContainsFunc(m.Nodes, func(n *harness.Node) bool { return n.FirstDirtyOffset(protocol.OffsetsTopic) < end })
	})
}

// moveStableGroup moves a group there and back. A new coordinator recomputes the metadata
// hash at the first heartbeat, and starts a new epoch unless it equals the stored one.
func (m *mover) moveStableGroup(groupType grouptest.Type, name string) {
	t, count := m.T, 2
	if groupType == grouptest.Streams {
		count = 4
	}
	members := []*grouptest.Member{grouptest.Join(m.World, groupType, name, "a", name), grouptest.Join(m.World, groupType, name, "b", name)}
	grouptest.Settle(count, members...)
	before := grouptest.Describe(m.World, groupType, name)
	for offset := range int64(2) {
		if groupType != grouptest.Share {
			members[0].Commit(name, offset)
		}
		m.swap()
		for _, member := range members {
			assigned := member.Assigned
			if member.Heartbeat(); !reflect.DeepEqual(member.Assigned, assigned) {
				t.Errorf("the move to %s changed the assignment of %s from %v to %v", m.Node(m.at).Kind, member.ID, assigned, member.Assigned)
			}
		}
		if after := grouptest.Describe(m.World, groupType, name); !reflect.DeepEqual(after, before) {
			t.Errorf("the move to %s changed the group from %+v to %+v", m.Node(m.at).Kind, before, after)
		}
		if groupType != grouptest.Share && m.Committed(name) != offset {
			t.Errorf("the group has offset %d on %s, want %d", m.Committed(name), m.Node(m.at).Kind, offset)
		}
	}
}
