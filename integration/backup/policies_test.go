//go:build integration

package backup

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
)

func TestRestoreUnderPoliciesCreatesAllOrNothing(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	old := start(t, withBackup)
	old.run(0, "topic create archive -p 1 -c retention.ms=-1")
	old.run(0, "topic create orders -p 1")
	old.run(0, "topic create wide -p 5")
	old.Produce("archive", "a")
	old.Produce("orders", "a", "b")
	old.run(0, "group reset-offsets billing --topic orders --to 1 --yes")
	old.run(0, "quota set --user alice producer_byte_rate=1000000")
	old.run(0, "config set brokers klamm.policy.protected.topics=archive")
	old.awaitPoint()
	old.Nodes[0].Kill()

	s := start(t, old.asSource())
	s.run(0, "config set brokers klamm.policy.max.partitions=4 klamm.policy.config.limits=retention.ms=..30d klamm.policy.protected.topics=orders")
	for _, flag := range []string{"--dry-run", "--yes"} {
		s.run(1, "restore $C "+flag, "Topic 'archive' would have retention.ms=-1", "Topic 'wide' may have at most 4 partitions", "2 topic(s) break", "--topic-config")
	}
	for command, name := range map[string]string{"topic list": "orders", "group list": "billing", "quota list": "alice"} {
		check.Equal(t, "klamm "+command+" has "+name, strings.Contains(s.run(0, command), name), false)
	}

	s.run(0, "config set brokers klamm.policy.exempt.topics=wide")
	s.run(0, "restore $C --topic-config retention.ms=2592000000 --yes", "restored 3 topic(s)")
	check.Equal(t, "records", s.records("orders"), "0:a 1:b")
	s.run(0, "topic check", "klamm.policy.protected.topics orders", "all 3 topic(s) follow")
	s.run(1, "topic delete orders --yes", "is protected")
}

// The topic is tiered, so that its first records are only in the bucket.
func TestNoCommandDestroysAProtectedTopic(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := start(t, withBackup)
	n := s.Nodes[0]
	clustertest.CreateTopic(s.World, "orders", 1, tiertest.Eager...)
	s.run(0, "topic create other -p 1")
	s.Produce("other", "x")
	s.Produce("orders", "a")
	_, earlier := s.awaitPoint()
	s.Produce("orders", "b")
	tiertest.AwaitRemote(t, s.Client, "orders")
	s.Produce("orders", "c")
	s.run(0, "config set brokers klamm.policy.protected.topics=orders")
	s.await("topic describe orders", "protected")
	s.awaitPoint()
	id := protocol.UUID(harness.Ask[*kmsg.MetadataResponse](s.World, harness.MetadataRequest("orders")).Topics[0].TopicID).String()

	const protected, exists = "Topic 'orders' is protected", "never overwrites a topic"
	for command, refusal := range map[string]string{
		"topic delete orders --dry-run":                                                          protected,
		"topic delete orders --yes":                                                              protected,
		"topic delete ord* --yes":                                                                protected,
		"topic delete-records orders --before end --yes":                                         protected,
		"topic alter orders -c retention.bytes=1 --yes":                                          protected,
		"config set topics/orders retention.ms=1000":                                             protected,
		"config set brokers log.retention.ms=1000":                                               protected,
		"config set brokers/1 log.retention.bytes=1":                                             protected,
		"config set topics/orders cleanup.policy=compact":                                        "cleanup.policy",
		"config set topics/orders remote.storage.enable=false remote.log.delete.on.disable=true": protected,
		"feature downgrade klamm.cluster.version=0 --yes":                                        "These configs need it",
		"feature downgrade klamm.remote.version=0 --yes":                                         "orders",
		"restore $C --yes":                                                                       exists,
		"restore $C --topic orders --yes --at " + timeOf(earlier):                                exists,
		"restore $C --topic other --as orders --yes":                                             exists,
		"remote release $C --yes " + id:                                                          `topic "orders" exists`,
		"broker decommission 1 --yes":                                                            "",
	} {
		s.run(1, command, refusal)
	}
	s.run(0, "backup disable --yes")

	n.Stop()
	s.offline(1, "log strays --remove "+n.Data("orders-0"))
	s.offline(0, "log strays --remove "+n.Data())
	s.offline(0, "fsck --repair $C")
	s.offline(1, "storage format $C -t "+harness.ClusterID, "already formatted")
	s.offline(1, "migrate revert "+n.Config())
	n.Restart()
	check.Equal(t, "records", s.records("orders"), "0:a 1:b 2:c")
}
