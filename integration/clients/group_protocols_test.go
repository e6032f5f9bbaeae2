//go:build integration

package clients

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

var roundRobin = kgo.RecordPartitioner(kgo.RoundRobinPartitioner())

func startGroupNode(t *testing.T) *harness.Node {
	return harness.Start(t, grouptest.Settings("offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2")...)
}

// Java's and librdkafka's consumers with group.protocol=consumer (KIP-848). Records are
// produced throughout, and members commit automatically. Each record must be read.
func TestConsumerProtocol(t *testing.T) {
	t.Parallel()
	for _, library := range []struct {
		name    string
		start   func(*testing.T) *host
		classic []string // assignors
		soak    bool
	}{
		{"java", startJavaHost, []string{"org.apache.kafka.clients.consumer.RangeAssignor", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"}, true},
		// Its cooperative-sticky assignor puts user data in assignments, so Kafka and klamm
		// convert such a group only when it is empty.
		{"librdkafka", startLibrdkafkaHost, []string{"range"}, false},
	} {
		t.Run(library.name, func(t *testing.T) {
			t.Parallel()
			if library.soak {
				harness.Soak(t)
			}
			n, h := startGroupNode(t), library.start(t)
			run := func(name string, scenario func(*consumerGroup)) {
				t.Run(name, func(t *testing.T) {
					g := &consumerGroup{hostedGroup: newHostedGroup(t, n, h, name), topics: []string{name}, subscription: name}
					scenario(g)
					g.finish()
				})
			}
			run("uniform", func(g *consumerGroup) { g.comeAndGo("uniform") })
			run("range", func(g *consumerGroup) { g.comeAndGo("range") })
			run("regex", (*consumerGroup).subscribeByRegex)
			run("static", (*consumerGroup).replaceStaticMember)
			for _, assignor := range library.classic {
				run("from-"+assignor[strings.LastIndex(assignor, ".")+1:], func(g *consumerGroup) { g.migrate(assignor) })
			}
			run("killed", func(g *consumerGroup) { g.surviveKill(n) })
		})
	}
}

type consumerGroup struct {
	*hostedGroup
	topics       []string
	subscription string
	produced     int
	// mayRepeat allows a record to be read twice. A classic member's commit fails if a
	// rebalance overtakes it.
	mayRepeat bool
}

func (g *consumerGroup) join(member string, settings ...string) {
	g.start("consume", member, g.subscription, append([]string{"group.protocol=consumer", "auto.offset.reset=earliest"}, settings...)...)
}

// produce writes a record to each partition.
func (g *consumerGroup) produce() {
	g.T.Helper()
	var records []*kgo.Record
	for _, topic := range g.topics {
		for range hostedPartitions {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(g.produced))})
			g.produced++
		}
	}
	check.NoError(g.T, g.Client.ProduceSync(g.Within(), records...).FirstErr())
}

// settle produces until the members have equal shares, and waits until they have read all.
func (g *consumerGroup) settle() {
	g.T.Helper()
	share := len(g.topics) * hostedPartitions / len(g.members)
	g.await(fmt.Sprintf("%v to own %d partitions each", g.members, share), func() bool {
		g.produce()
		return !slices.ContainsFunc(g.members, func(m string) bool { return len(g.owned(m)) != share })
	})
	g.await("all records to be read", func() bool { return len(g.deliveries) == g.produced })
}

// finish closes the members, whose commits must then cover every record.
func (g *consumerGroup) finish() {
	g.T.Helper()
	g.settle()
	if g.mayRepeat {
		// The first member to leave starts a rebalance, which can overtake the last commit of the other.
		g.Await("the periodic commits", func() bool { return g.committed() == int64(g.produced) })
	}
	g.leave(slices.Clone(g.members)...)
	for value, readers := range g.deliveries {
		if len(readers) > 1 && !g.mayRepeat {
			g.T.Fatalf("record %s was read by %v", value, readers)
		}
	}
	if committed := g.committed(); committed != int64(g.produced) {
		g.T.Errorf("the committed offsets add up to %d, want %d", committed, g.produced)
	}
}

func (g *consumerGroup) committed() (sum int64) {
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.name, MemberEpoch: -1}}}
	for _, topic := range harness.Ask[*kmsg.OffsetFetchResponse](g.World, req).Groups[0].Topics {
		for _, p := range topic.Partitions {
			sum += p.Offset
		}
	}
	return sum
}

func (g *consumerGroup) comeAndGo(assignor string) {
	for _, member := range []string{"a", "b", "c"} {
		g.join(member, "group.remote.assignor="+assignor)
		g.settle()
	}
	described := harness.Ask[*kmsg.ConsumerGroupDescribeResponse](g.World, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}})
	if got := described.Groups[0].AssignorName; got != assignor {
		g.T.Errorf("the group's assignor is %q", got)
	}
	if assignor == "uniform" && g.revoked["a"]+g.revoked["b"] != 3+2 {
		g.T.Errorf("the revocations by member are %v; a sticky assignor moves 3 partitions and then 2", g.revoked)
	}
	g.leave("a")
}

func (g *consumerGroup) subscribeByRegex() {
	g.subscription, g.topics = "^regex(-[0-9]+)?$", append(g.topics, "regex-2")
	g.createTopic("regex-2")
	g.createTopic("regex-other")
	g.join("a")
	g.join("b")
	if harness.Soaking() { // Kafka matches a group's expressions at most every 10 s.
		g.settle()
		g.createTopic("regex-3")
		g.topics = append(g.topics, "regex-3")
	}
}

func (g *consumerGroup) replaceStaticMember() {
	g.join("a", "group.instance.id=one")
	g.join("b", "group.instance.id=two")
	g.settle()
	before, partitions, revoked := grouptest.Describe(g.World, grouptest.Consumer, g.name), g.owned("b"), g.revoked["a"]
	g.leave("b")
	g.join("c", "group.instance.id=two")
	g.settle()
	after := grouptest.Describe(g.World, grouptest.Consumer, g.name)
	if after.Epoch != before.Epoch || !slices.Equal(g.owned("c"), partitions) || g.revoked["a"] != revoked {
		g.T.Errorf("the replacement caused a rebalance: the epoch went from %d to %d, and the instance from %v to %v", before.Epoch, after.Epoch, partitions, g.owned("c"))
	}
}

// migrate replaces classic members one at a time, and then the other way round.
func (g *consumerGroup) migrate(classicAssignor string) {
	g.mayRepeat = true
	classic := []string{"group.protocol=classic", "heartbeat.interval.ms=200", "partition.assignment.strategy=" + classicAssignor}
	for _, member := range []string{"old-1", "old-2"} {
		g.join(member, classic...)
		g.settleAs("classic")
	}
	for _, n := range []string{"1", "2"} {
		g.join("new-" + n)
		g.settleAs("consumer")
		g.leave("old-" + n)
		g.settleAs("consumer")
	}
	for _, n := range []string{"1", "2"} {
		g.join("back-"+n, classic...)
		g.settleAs("consumer")
		g.leave("new-" + n)
	}
	g.settleAs("classic")
}

func (g *consumerGroup) settleAs(groupType string) {
	g.T.Helper()
	g.settle()
	g.await("the group to have type "+groupType, func() bool {
		groups := harness.Ask[*kmsg.ListGroupsResponse](g.World, &kmsg.ListGroupsRequest{TypesFilter: []string{groupType}}).Groups
		return slices.ContainsFunc(groups, func(l kmsg.ListGroupsResponseGroup) bool { return l.Group == g.name && l.GroupState == "Stable" })
	})
}

func (g *consumerGroup) surviveKill(n *harness.Node) {
	g.join("a")
	g.join("b")
	g.settle()
	g.kill(n)
	g.settle()
	g.join("c")
}

// Java's share consumer (KIP-932) gets each record as often as its acknowledgements say,
// and none again after the node is killed.
func TestShareConsumer(t *testing.T) {
	t.Parallel()
	n := startGroupNode(t)
	g := newHostedGroup(t, n, startJavaHost(t), "queue")
	grouptest.Configure(g.World, g.name, "share.auto.offset.reset", "earliest")
	grouptest.Configure(g.World, g.name, "share.delivery.count.limit", "3")
	counts := map[string][]string{"accept": {"1"}, "reject": {"1"}, "retry": {"1", "2"}, "release": {"1", "2", "3"}}
	var produced []string
	round := func(members ...string) {
		for _, member := range members {
			g.start("share", member, g.name)
		}
		// A member releases the records that it has fetched ahead if it loses their partition.
		g.await("a stable group", func() bool {
			d, err := grouptest.TryDescribe(g.World, grouptest.Share, g.name)
			return err == nil && d.State == "Stable" && len(d.Members) == len(members)
		})
		for range 5 * hostedPartitions {
			for action := range counts {
				produced = append(produced, fmt.Sprint(action, "-", len(produced)))
				g.Produce(g.name, produced[len(produced)-1])
			}
		}
		g.await("every record to be done", func() bool { return finished(g) })
		g.leave(members...)
	}
	round("a", "b")
	g.kill(n)
	round("c", "d", "e")
	for _, value := range produced {
		action, _, _ := strings.Cut(value, "-")
		if got := g.deliveries[value]; !slices.Equal(got, counts[action]) {
			t.Errorf("%s had the delivery counts %v, want %v", value, got, counts[action])
		}
	}
}

// finished reports whether the share group has no lag in any partition.
func finished(g *hostedGroup) bool {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name}}}
	resp, err := grouptest.Ask(g.World, g.name, req, func(r *kmsg.DescribeShareGroupOffsetsResponse) int16 { return r.Groups[0].ErrorCode })
	count := 0
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode == 0 && p.Lag == 0 {
				count++
			}
		}
	}
	return err == nil && count == hostedPartitions
}
