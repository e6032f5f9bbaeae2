//go:build integration

package mirror

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
)

const planAll = "mirror create old --topics .* --groups .* $S --dry-run"

func TestCompareSucceedsForEqualClusters(t *testing.T) {
	t.Parallel()
	m, _, _ := start(t)
	consumerGroup.mirrorBilling(m)
	m.Run(0, compare)
	m.Promote()
	m.Run(0, compare)
	mustSave(m)
}

func TestPatternSelectsTheStateOfConnectAndKsqlDB(t *testing.T) {
	t.Parallel()
	m, source, _ := start(t)
	topics := []string{"__connect-offsets", "_confluent-ksql-default__command_topic"}
	for _, topic := range topics {
		createWithRecords(source, topic, 3)
	}
	m.Run(0, planAll, topics...)
	consumerGroup.mirrorBilling(m, topics...)
	check.Equal(t, "the state of __consumer_offsets", m.Topic("__consumer_offsets").State, "")
	m.Promote()
	m.MustBeEqual(topics...)
}

func TestEveryCommandNamesWhatTheMoveLeavesBehind(t *testing.T) {
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: []string{harness.Authorizer[0], "super.users=User:ANONYMOUS"}})
	m := mirrortest.Start(s, 1)
	clustertest.Allow(s.World, requests.Allow(kmsg.ACLResourceTypeTopic, "orders", "User:carol", kmsg.ACLOperationRead))
	createWithRecords(s.World, "orders", 3, "segment.jitter.ms=1")
	createWithRecords(s.World, "ledger", 3)
	clustertest.CreateOnAll(m.Target, "ledger", 1)

	findings := []string{"segment.jitter.ms", "authorizer", "ledger"}
	m.Run(0, "mirror create old --topics .* --groups .* $S --yes", findings...)
	m.AwaitCopy("orders")
	m.Run(0, "mirror alter old --topics .+ $S --yes", findings...)
	m.AwaitOutput(verify, findings...)
	m.Run(1, compare, findings...)
	m.Run(0, promote, findings...)
}

func TestPlanSaysThatATieredTopicIsLargerThanItsLocalPart(t *testing.T) {
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: tiertest.Settings(t, t.TempDir())})
	m := mirrortest.Start(s, 1)
	createWithRecords(s.World, "archive", 1000, tiertest.Eager...)
	tiertest.AwaitRemote(t, s.Client, "archive")
	m.Run(0, planAll, "archive", "tiered")
}

func TestCommandsWarnOfFewerReplicasThanTheSourceHas(t *testing.T) {
	t.Parallel()
	m, source, target := startFromThreeBrokers(t)
	createWithRecords(source, "orders", 3, "min.insync.replicas=2")
	m.Run(0, planAll, "orders", "replica")
	mirrorAll(m, "orders")
	m.Run(0, promote, "orders", "replica")
	mirrortest.Write(target, "orders", 0, "new")
}

func TestStatusHidesNamesThatThePrincipalMayNotDescribe(t *testing.T) {
	t.Parallel()
	m := mirrortest.New(mirrortest.StartSource(t, mirrortest.SourceConfig{}))
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	m.Target = mirrortest.NewWorld(t, security.StartCluster(1, m.Settings(1, harness.Authorizer...)...), security.Options("admin")...)
	source, target := m.Source.World, m.Target
	as := func(user string) string {
		return " --command-config " + security.CommandConfig(user, harness.Password(user))
	}
	clustertest.Allow(target,
		requests.Allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", "User:alice", kmsg.ACLOperationDescribe),
		requests.Allow(kmsg.ACLResourceTypeTopic, "orders", "User:alice", kmsg.ACLOperationDescribe))
	mustHide := func(name string) {
		t.Helper()
		m.AwaitOutput(status+as("admin"), name)
		for _, command := range []string{status, status + " --json", health} {
			stdout, stderr, _ := harness.Run(t, strings.Fields(command+as("alice")+" -b "+clustertest.Servers(target))...)
			mustNotMention(t, stdout+stderr, name)
		}
		m.AwaitOutput(status+as("alice"), "orders")
	}
	createWithRecords(source, "orders", 1000)
	source.Commit("payroll", "orders", 100)
	clustertest.CreateOnAll(source, "salaries", 1)
	clustertest.CreateOnAll(target, "salaries", 1)
	m.Run(0, "mirror create old --topics .* --groups .* $S --yes"+as("admin"))
	mustHide("salaries")

	m.AwaitOffset("payroll", "orders", 100)
	target.Commit("payroll", "orders", 110)
	source.Commit("payroll", "orders", 500)
	mustHide("payroll")
}
