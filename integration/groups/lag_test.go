//go:build integration

package groups

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

const hour = time.Hour

func TestLagWithLocalAndRemoteLeaders(t *testing.T) {
	t.Parallel()
	w := newObserved(t, harness.StartLed(t, 2, lagSettings...))
	for leader := range int32(2) {
		w.checkLags(leader + 1)
	}
}

func TestLagWithKafkaAsLeader(t *testing.T) {
	harness.Soak(t)
	w := newObserved(t, harness.StartSplit(t, []harness.Kind{harness.Kafka}, []harness.Kind{harness.Klamm, harness.Kafka}, lagSettings...))
	w.checkLags(2)
}

// checkLags checks topics of all kinds that one broker leads.
func (w *observed) checkLags(leader int32) {
	create := func(kind string) string {
		topic := fmt.Sprint(kind, leader)
		w.CreateOn(topic, []int32{leader})
		return topic
	}
	w.checkPlainLag(create("plain"))
	w.checkTransactionalLag(create("transactional"))

	compacted := create("compacted")
	w.SetTopicConfigs(compacted, harness.EagerCompaction...)
	w.Commit("reader", compacted, 0)
	w.produce(compacted, 0, "replaced", 3*hour, 2*hour)
	w.produce(compacted, 0, "other", hour)
	w.awaitLag("reader", compacted, 2, 2*hour)
}

func (w *observed) checkPlainLag(topic string) {
	w.produce(topic, 0, "key", 3*hour, 2*hour, hour)
	for offset := range int64(5) {
		w.Commit(fmt.Sprint("at", offset), topic, offset)
	}
	w.awaitLag("at0", topic, 3, 3*hour)
	w.awaitLag("at1", topic, 2, 2*hour)
	w.awaitLag("at3", topic, 0, 0)
	w.awaitNoLag("at4", topic, "unknown", 1) // beyond the end

	deleted := harness.Ask[*kmsg.DeleteRecordsResponse](w.World, requests.DeleteRecords(topic, 0, 2))
	if code := protocol.Error(deleted.Topics[0].Partitions[0].ErrorCode); code != protocol.None {
		w.T.Fatalf("delete records: %v", code)
	}
	w.awaitLag("at0", topic, 1, hour)

	harness.Ask[*kmsg.DeleteTopicsResponse](w.World, requests.DeleteTopics(topic))
	w.awaitNoLag("at0", topic, "unknown", 0)
}

func (w *observed) checkTransactionalLag(topic string) {
	p := txntest.Start(w.World, topic, txntest.V2)
	p.Send(topic, 0, "committed")
	p.Commit()
	p.Send(topic, 0, "aborted")
	w.Commit("reader", topic, 1)
	w.awaitLag("reader", topic, 1, 0) // the open transaction, after a marker
	p.Abort()
	w.awaitLag("reader", topic, 0, 0)
	w.produce(topic, 0, "key", hour)
	w.awaitLag("reader", topic, 1, hour)
}

func TestLagIsAbsentWhileLeaderIsSilentAndMovesWithCoordinator(t *testing.T) {
	t.Parallel()
	w := newObserved(t, harness.StartLed(t, 2, slices.Concat(lagSettings, []string{"broker.session.timeout.ms=60000"})...))
	for leader, topic := range []string{"near", "far"} {
		w.CreateOn(topic, []int32{int32(leader + 1)})
		w.produce(topic, 0, "key", hour)
		w.Commit("reader", topic, 0)
		w.awaitLag("reader", topic, 1, hour)
	}
	w.Node(2).Signal(syscall.SIGSTOP)
	w.awaitNoLag("reader", "far", "unknown", 1)
	w.awaitLag("reader", "near", 1, hour)
	w.Node(2).Signal(syscall.SIGCONT)
	w.awaitLag("reader", "far", 1, hour)

	w.Move(protocol.OffsetsTopic, []int32{2})
	w.awaitNoLag("reader", "far", "unknown", 0)
	w.coordinator = w.Node(2)
	w.awaitLag("reader", "near", 1, hour)
}

func TestLagNeedsOnlyClusterAction(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	w := newObserved(t, harness.StartLed(t, 2, security.Settings(slices.Concat(lagSettings, harness.Authorizer)...)...), security.Options("admin")...)
	w.allow(harness.NodeUser, kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLOperationClusterAction)
	leader := w.Node(2)
	leader.Stop()
	leader.Configure("super.users=User:admin")
	leader.Restart()
	w.CreateOn("orders", []int32{2})
	w.checkPlainLag("orders")
}

func (w *observed) allow(user string, resource kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) {
	w.T.Helper()
	clustertest.Allow(w.World, requests.Allow(resource, name, "User:"+user, operation))
}

func TestLagLimitKeepsRecentlyActiveGroups(t *testing.T) {
	t.Parallel()
	w := startNode(t, "klamm.metrics.lag.max.series=2")
	w.produce("orders", 0, "key", 3*hour, hour)
	w.loadCommits(oldCommit{"a", "orders", 0, 2 * hour}, oldCommit{"b", "orders", 0, hour})
	w.awaitLag("b", "orders", 2, 3*hour)

	member := grouptest.Join(w.World, grouptest.Consumer, "z", "only", "orders")
	grouptest.Settle(2, member)
	member.Commit("orders", 1)
	w.awaitLag("z", "orders", 1, hour)
	w.awaitNoLag("a", "orders", "limit", 1)
	w.awaitLag("b", "orders", 2, 3*hour)
}

func TestLagCoversAllCommittedPartitions(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.produce("orders", 0, "key", 3*hour, hour)
	w.produce("orders", 1, "key", 3*hour, 2*hour, hour)
	member := grouptest.Join(w.World, grouptest.Streams, "app", "only", "orders")
	grouptest.Settle(assignable(grouptest.Streams), member)
	member.Commit("orders", 1)
	w.awaitLag("app", "orders", 1, hour)
	harness.Ask[*kmsg.OffsetCommitResponse](w.World, &kmsg.OffsetCommitRequest{
		Group: "app", MemberID: member.ID, Generation: member.Epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "orders", TopicID: w.TopicID("orders"), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 1, Offset: 1}},
		}},
	})
	w.awaitLag("app", "orders", 3, 2*hour)
}

func TestLagCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	w := startNode(t, "klamm.metrics.lag.interval.ms=0")
	w.Commit("reader", "orders", 0)
	w.awaitSeries(map[string]float64{"kafka_coordinator_group_groupmetadatamanager_numoffsets": 1})
	series, _ := w.coordinator.Metrics()
	for name := range series {
		if strings.HasPrefix(name, "klamm_group_lag") {
			t.Errorf("%s is served", name)
		}
	}
}
