//go:build integration

package operations

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// The controller's file has a policy that the broker does not know, and the broker's file has a
// default that the controller's lacks.
func TestTopicPoliciesAndProtection(t *testing.T) {
	harness.NotInProduction(t, "the files of single nodes")
	t.Parallel()
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm})
	controller, broker := c.Controllers[0], c.Nodes[0]
	broker.Stop()
	controller.Stop()
	controller.Configure("klamm.policy.max.partitions=4")
	broker.Configure("log.retention.hours=1", "num.partitions=3")
	controller.Restart()
	broker.Restart()
	s := newShell(harness.NewWorld(t, c))

	s.expect(1, "topic create wide -p 5 -r 1", "POLICY_VIOLATION", "at most 4 partitions, but would have 5 (klamm.policy.max.partitions)")
	s.expect(0, "topic create orders app-repartition -p 1 -r 1 -c retention.ms=7d")
	s.expect(0, "topic create scratch -p 1 -r 1")
	s.expect(0, "topic check", "klamm.policy.max.partitions 4", "all 3 topic(s) follow")

	s.expect(1, "config set brokers klamm.policy.max.partition=1", "did you mean klamm.policy.max.partitions?")
	s.expect(1, "config set brokers klamm.policy.config.limits=retention.ms=2d..1d", "empty range")
	s.await(0, "config set brokers klamm.policy.min.replication.factor=2 --dry-run", "3 existing topic(s) break", "has 1 broker(s), so new topics are refused", "the default default.replication.factor=1 breaks")
	s.expect(0, "config set brokers klamm.policy.max.partitions=2 klamm.policy.config.limits=retention.ms=..30m --dry-run",
		"num.partitions breaks klamm.policy.max.partitions on these brokers, so their auto-creations are refused: 1 (3)", "the default retention.ms=3600000 breaks")
	s.expect(0, "config set brokers klamm.policy.config.limits=retention.ms=1d.. klamm.policy.topic.names=[a-z-]+", "1 existing topic(s) break")
	s.expect(1, "topic check", "scratch klamm.policy.config.limits retention.ms=3600000 retention.ms=1d..", "1 of 3 topic(s) break")
	s.expect(0, "topic alter scratch -c retention.ms=1d")
	s.await(0, "topic check")

	unknown := harness.MetadataRequest("Typo")
	unknown.AllowAutoTopicCreation = true
	harness.Ask[*kmsg.MetadataResponse](s.World, unknown)
	s.Logged(broker, "'Typo' does not match [a-z-]+ (klamm.policy.topic.names)")

	s.expect(0, "config set brokers klamm.policy.protected.topics=order --dry-run", "matches no topic yet")
	s.expect(0, "config set brokers klamm.policy.protected.topics=orders|app-.*", "Kafka Streams", "app-repartition")
	s.await(0, "topic describe orders", "protected by klamm.policy.protected.topics")
	check.Equal(t, "scratch is protected", decode[admin.TopicUsage](s, "topic describe scratch").Protected, false)
	console := startConsole(s.World)
	console.Shows("/topic?name=orders", http.StatusOK, "protected")
	console.Shows("/topic?name=scratch", http.StatusOK, "!protected")

	s.Produce("orders", "a", "b")
	deleteRecords := func() protocol.Error {
		return protocol.Error(harness.Ask[*kmsg.DeleteRecordsResponse](s.World, requests.DeleteRecords("orders", 0, 1)).Topics[0].Partitions[0].ErrorCode)
	}
	check.Equal(t, "DeleteRecords", deleteRecords(), protocol.ErrPolicyViolation)
	s.expect(1, "topic delete-records orders --before end --yes", "is protected")
	s.expect(1, "topic delete orders --yes", "Topic 'orders' is protected, so it cannot be deleted")
	s.expect(1, "topic delete orders scratch --yes", "Topic 'orders' is protected", "deleted topic scratch")
	s.expect(1, "config set orders retention.ms=2d", "retention.ms cannot change")
	s.MustHave("orders", []string{"a", "b"})

	s.expect(0, "config unset brokers klamm.policy.protected.topics")
	s.Await("the end of the protection", func() bool { return deleteRecords() == protocol.None })
	s.expect(0, "topic delete orders --yes")
}

func TestPlanShowsThatAProtectionKeepsTheReplicas(t *testing.T) {
	t.Parallel()
	s := newShell(harness.NewWorld(t, harness.StartLed(t, 2)))
	s.expect(0, "topic create orders -p 1 -r 2")
	s.await(0, "topic alter orders -r 1 --dry-run")
	s.expect(0, "config set brokers klamm.policy.protected.topics=orders")
	s.expect(1, "topic alter orders -r 1 --dry-run", "its replication factor cannot drop from 2 to 1")
}
