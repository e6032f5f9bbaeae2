//go:build integration

package operations

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

var nonDefaultGroups = grouptest.Settings(
	"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=2",
	"group.consumer.max.size=2", "group.share.max.size=2", "group.streams.max.size=2",
	"group.consumer.max.heartbeat.interval.ms=900", "group.share.max.heartbeat.interval.ms=900", "group.streams.max.heartbeat.interval.ms=900",
	"group.consumer.assignors=range", "group.consumer.migration.policy=disabled",
	"group.share.delivery.count.limit=2", "group.share.min.record.lock.duration.ms=1000",
	"group.streams.num.standby.replicas=1", "group.streams.max.standby.replicas=1",
)

func TestNonDefaultGroupValues(t *testing.T) { checkNonDefaultGroupValues(t, "") }

func TestKafkaAgreesOnNonDefaultGroupValues(t *testing.T) {
	harness.Soak(t)
	checkNonDefaultGroupValues(t, harness.Kafka)
}

func checkNonDefaultGroupValues(t *testing.T, kind harness.Kind) {
	t.Parallel()
	n := harness.Configured(t, kind, nonDefaultGroups...)
	n.Format()
	n.Restart()
	// Each check has a topic of its name with one partition, and names its groups after it.
	run := func(name string, check func(w *harness.World, name string)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := connect(t, n)
			w.CreateOn(name, []int32{1})
			w.AwaitISR(name, 1)
			check(w, name)
		})
	}
	for _, groupType := range grouptest.Types {
		run(string(groupType)+"-members", func(w *harness.World, name string) { checkMembers(w, groupType, name) })
		run(string(groupType)+"-assignment-interval", func(w *harness.World, name string) { checkAssignmentInterval(w, groupType, name) })
	}
	run("assignors", checkAssignors)
	run("migration", checkMigrationPolicy)
	run("deliveries", checkDeliveryLimits)
	run("locks", checkLockDuration)
	run("isolation", checkShareIsolation)
	run("standby", checkStandbyReplicas)
}

func checkMembers(w *harness.World, groupType grouptest.Type, name string) {
	interval, session := fmt.Sprint(groupType, ".heartbeat.interval.ms"), fmt.Sprint(groupType, ".session.timeout.ms")
	a, b := grouptest.Join(w, groupType, name, "a", name), grouptest.Join(w, groupType, name, "b", name)
	check.Equal(w.T, "the broker's heartbeat interval", a.Interval, 200*time.Millisecond)
	check.Equal(w.T, "a third member", protocol.CodeOf(grouptest.New(w, groupType, name, "c", name).TryHeartbeat()), protocol.ErrGroupMaxSizeReached)

	check.Equal(w.T, "an interval above the broker's maximum", configureGroup(w, name, interval, "901"), protocol.ErrInvalidConfig)
	check.Equal(w.T, "a session below the broker's minimum", configureGroup(w, name, session, "999"), protocol.ErrInvalidConfig)
	grouptest.Configure(w, name, interval, "300")
	w.Await("the group's heartbeat interval", func() bool { a.Heartbeat(); return a.Interval == 300*time.Millisecond })

	// A session gets the new timeout at its next heartbeat. Until then it has 45 s.
	grouptest.Configure(w, name, session, "1000")
	harness.AwaitReplayed(w.T, w.Nodes)
	b.Heartbeat()
	w.Await("the later session to end first", func() bool {
		return slices.Equal(grouptest.Describe(w, groupType, name).Members, []string{"a"})
	})
}

// A change is not assigned within the interval after the last assignment.
func checkAssignmentInterval(w *harness.World, groupType grouptest.Type, name string) {
	const interval = time.Second
	grouptest.Configure(w, name, fmt.Sprint(groupType, ".assignment.interval.ms"), fmt.Sprint(interval.Milliseconds()))
	began := time.Now()
	a := grouptest.Join(w, groupType, name, "a", name)
	grouptest.Join(w, groupType, name, "b", name)
	w.Await("the second assignment", func() bool {
		a.Heartbeat()
		d := grouptest.Describe(w, groupType, name)
		return d.AssignmentEpoch == d.Epoch
	})
	if took := time.Since(began); took < interval-time.Millisecond {
		w.T.Errorf("the second assignment came after %v", took)
	}
}

func checkAssignors(w *harness.World, name string) {
	m := grouptest.New(w, grouptest.Consumer, name, "a", name)
	m.Assignor = "uniform"
	check.Equal(w.T, "an assignor that is not listed", protocol.CodeOf(m.TryHeartbeat()), protocol.ErrUnsupportedAssignor)
	m.Assignor = ""
	grouptest.Settle(1, m)
	described := harness.Ask[*kmsg.ConsumerGroupDescribeResponse](w, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}})
	check.Equal(w.T, "the default assignor", described.Groups[0].AssignorName, "range")
}

func checkMigrationPolicy(w *harness.World, name string) {
	classic, m := grouptest.JoinClassic(w, name, name), grouptest.New(w, grouptest.Consumer, name, "a", name)
	check.Equal(w.T, "joining a live classic group", protocol.CodeOf(m.TryHeartbeat()), protocol.ErrGroupIDNotFound)
	classic.Leave()
	grouptest.Settle(1, m)
}

// shareMember returns a member that reads a topic from its start.
func shareMember(w *harness.World, group, topic string) *grouptest.Member {
	grouptest.Configure(w, group, "share.auto.offset.reset", "earliest")
	m := grouptest.Join(w, grouptest.Share, group, group, topic)
	grouptest.Settle(1, m)
	return m
}

func checkDeliveryLimits(w *harness.World, name string) {
	w.Produce(name, "poison")
	grouptest.Configure(w, name+"-3", "share.delivery.count.limit", "3")
	for _, limit := range []int16{2, 3} {
		group := fmt.Sprint(name, "-", limit)
		m := shareMember(w, group, name)
		for count := range limit {
			check.Equal(w.T, "the delivery count", m.Acquire(name)[0], count+1)
			m.Acknowledge(name, 0, grouptest.Release)
		}
		w.Produce(name, "next")
		check.Equal(w.T, "deliveries after the limit", m.Acquire(name)[0], 0)
	}
	check.Equal(w.T, "partitions of "+protocol.ShareGroupStateTopic, len(w.Partitions(protocol.ShareGroupStateTopic)), 2)
}

func checkLockDuration(w *harness.World, name string) {
	w.Produce(name, "slow")
	check.Equal(w.T, "a lock below the broker's minimum", configureGroup(w, name, "share.record.lock.duration.ms", "999"), protocol.ErrInvalidConfig)
	grouptest.Configure(w, name, "share.record.lock.duration.ms", "1000")
	m := shareMember(w, name, name)
	m.Acquire(name)
	check.Equal(w.T, "the lock duration", m.LockDuration, time.Second)
	check.Equal(w.T, "the delivery count after the lock has expired", m.Acquire(name)[0], 2)
}

func checkShareIsolation(w *harness.World, name string) {
	p := txntest.Start(w, name, txntest.V2)
	p.Send(name, 0, "aborted")
	p.Abort()
	committed := p.Send(name, 0, "committed")
	p.Commit()
	grouptest.Configure(w, name, "share.isolation.level", "read_committed")
	acquired := shareMember(w, name, name).Acquire(name)
	check.Equal(w.T, "deliveries of the aborted record", acquired[0], 0)
	check.Equal(w.T, "deliveries of the committed record", acquired[committed], 1)
}

func checkStandbyReplicas(w *harness.World, name string) {
	const key = "streams.num.standby.replicas"
	a, b := grouptest.Join(w, grouptest.Streams, name, "a", name), grouptest.Join(w, grouptest.Streams, name, "b", name)
	awaitStandby := func(count int) {
		w.Await(fmt.Sprint(count, " standby tasks"), func() bool {
			grouptest.Settle(2, a, b)
			return a.Standby.Count()+b.Standby.Count() == count
		})
	}
	awaitStandby(1)
	check.Equal(w.T, "more standby replicas than the broker allows", configureGroup(w, name, key, "2"), protocol.ErrInvalidConfig)
	grouptest.Configure(w, name, key, "0")
	awaitStandby(0)
}

func configureGroup(w *harness.World, group, key, value string) protocol.Error {
	return protocol.CodeOf(clustertest.TryConfigure(w, kmsg.ConfigResourceTypeGroupConfig, group, key+"="+value))
}
