//go:build integration

package operations

import (
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// TestTopicTools: Kafka's topic tool creates, shows, lists and deletes, and
// the tools that only ask find their answers.
func TestTopicTools(t *testing.T) {
	harness.Soak(t)
	kafka := harness.KafkaTools(t)
	n := harness.Start(t)
	topics := func(args ...string) string {
		t.Helper()
		return check.Output(t, "", append([]string{kafka, "topics", "--bootstrap-server", n.Address}, args...)...)
	}
	check.Contains(t, topics("--create", "--topic", "made", "--partitions", "3", "--config", "retention.ms=1234567"), "Created topic made.")
	describe := topics("--describe", "--topic", "made")
	check.Contains(t, describe, "PartitionCount: 3", "ReplicationFactor: 1", "retention.ms=1234567", "Partition: 2\tLeader: 1\tReplicas: 1\tIsr: 1")
	if out := topics("--list"); strings.TrimSpace(out) != "made" {
		t.Errorf("list printed %q", out)
	}
	if out, err := check.TryOutput(t, "", kafka, "topics", "--bootstrap-server", n.Address, "--create", "--topic", "made"); err == nil || !strings.Contains(err.Error()+out, "already exists") {
		t.Errorf("a second creation: %v %s", err, out)
	}
	configs := check.Output(t, "", kafka, "configs", "--bootstrap-server", n.Address, "--describe", "--entity-type", "topics", "--entity-name", "made")
	check.Contains(t, configs, "retention.ms=1234567 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=1234567}")
	check.Contains(t, check.Output(t, "", kafka, "cluster", "cluster-id", "--bootstrap-server", n.Address), harness.ClusterID)
	quorum := check.Output(t, "", kafka, "metadata-quorum", "--bootstrap-server", n.Address, "describe", "--status")
	for _, want := range []string{`LeaderId: +1\b`, `LeaderEpoch: +[1-9]`, `CurrentVoters: +\[\{"id": 1\b`} {
		if !regexp.MustCompile(want).MatchString(quorum) {
			t.Errorf("the quorum's status lacks %s:\n%s", want, quorum)
		}
	}
	topics("--delete", "--topic", "made")
	if out := topics("--list"); strings.TrimSpace(out) != "" {
		t.Errorf("list printed %q after the deletion", out)
	}
}
