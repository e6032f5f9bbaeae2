package role

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// internalProblems returns the kinds and messages of the problems that name an internal topic.
func (n *node) internalProblems(topic string) string {
	n.t.Helper()
	req := kmsg.NewPtrDescribeClusterRequest()
	problem.Call.Ask(req, problem.Question{})
	report, err := problem.Call.ReadIfAny(ask[*kmsg.DescribeClusterResponse](n, req))
	n.must(err)
	var found []string
	for _, p := range report.Problems {
		if strings.Contains(p.Message, topic) {
			found = append(found, string(p.Kind)+": "+p.Message)
		}
	}
	return strings.Join(found, "\n")
}

// expectInternalProblem checks that there is none if no parts are given.
func (n *node) expectInternalProblem(topic string, parts ...string) {
	n.t.Helper()
	got := n.internalProblems(topic)
	if len(parts) == 0 && got != "" || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) }) {
		n.t.Errorf("the problems of %s are %q, want %q", topic, got, parts)
	}
}

func (n *node) findGroupCoordinator() protocol.Error {
	n.t.Helper()
	return protocol.Error(ask[*kmsg.FindCoordinatorResponse](n, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}).Coordinators[0].ErrorCode)
}

// registerBroker adds a broker that stays fenced.
func (n *node) registerBroker(id int32) {
	n.t.Helper()
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.ClusterID, req.IncarnationID = id, clusterID, protocol.NewUUID()
	req.LogDirs = append(req.LogDirs, protocol.NewUUID())
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "other", Port: uint16(id)}}
	for _, f := range api.SupportedFeatures() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	conn, err := client.Dial(n.t.Context(), controllerAddress, client.Config{Dial: n.dial})
	n.must(err)
	defer conn.Close()
	resp, err := req.RequestWith(n.t.Context(), conn)
	n.must(err)
	n.mustSucceed(resp.ErrorCode, nil)
	n.must(n.broker.Applied().WaitApplied(n.t.Context(), n.image().Offset()))
}

func TestInternalTopicWithTooFewBrokersIsAWarningAndThenAProblem(t *testing.T) {
	const defaults = "offsets.topic.replication.factor=3 transaction.state.log.replication.factor=3 share.coordinator.state.topic.replication.factor=3"
	withNode(t, defaults, func(t *testing.T, n *node) {
		var log bytes.Buffer
		n.must(n.startBroker(func(p *host.BrokerParams) { p.RequestLog = zerolog.New(zerolog.SyncWriter(&log)) }))
		for _, topic := range coordinatorTopics {
			n.expectInternalProblem(topic.name, "internal_topic_blocked", topic.settings+"replication.factor is 3 on broker 1", "1 usable broker")
		}
		for range 10 {
			if code := n.findGroupCoordinator(); code != protocol.ErrCoordinatorNotAvailable {
				t.Fatal(code)
			}
		}
		n.expectInternalProblem(protocol.OffsetsTopic, "internal_topic_missing", "offsets.topic.replication.factor is 3")
		n.expectInternalProblem(protocol.TransactionStateTopic, "internal_topic_blocked")

		// While brokers arrive, more are expected. That does not help a client that is already waiting.
		n.registerBroker(2)
		n.expectInternalProblem(protocol.TransactionStateTopic)
		n.expectInternalProblem(protocol.OffsetsTopic, "internal_topic_missing", "2 usable broker")
		time.Sleep(brokersSettleTime)
		n.expectInternalProblem(protocol.TransactionStateTopic, "internal_topic_blocked", "2 usable broker")

		// Brokers that are down count, as in a rolling restart.
		n.registerBroker(3)
		time.Sleep(brokersSettleTime)
		for _, topic := range coordinatorTopics {
			n.expectInternalProblem(topic.name)
		}
		n.mustSucceed(int16(n.findGroupCoordinator()), nil)
		n.must(n.stopBroker())
		if count := strings.Count(log.String(), "consumer groups are unavailable"); count != 1 {
			t.Errorf("the warning was logged %d times, want once", count)
		}
	})
}

func TestInternalTopicThatExistsNeedsNoBrokers(t *testing.T) {
	withBroker(t, "offsets.topic.replication.factor=3", func(t *testing.T, n *node) {
		n.findGroupCoordinator()
		n.awaitProblem(problem.InternalTopicMissing, true)
		n.create(topicRequest(protocol.OffsetsTopic, "cleanup.policy=compact"))
		n.expectInternalProblem(protocol.OffsetsTopic)
	})
}

func TestRefusedInternalTopicIsAProblemUntilTheCauseIsGone(t *testing.T) {
	withBroker(t, "", func(t *testing.T, n *node) {
		const colliding = "__consumer.offsets"
		n.create(topicRequest(colliding))
		n.findGroupCoordinator()
		time.Sleep(3 * refusedTopicPause)
		n.expectInternalProblem(protocol.OffsetsTopic, "internal_topic_missing", "collides with existing topic: "+colliding)
		ask[*kmsg.DeleteTopicsResponse](n, &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(colliding)}}})
		n.awaitProblem(problem.InternalTopicMissing, false)
	})
}
