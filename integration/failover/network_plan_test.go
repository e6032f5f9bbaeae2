//go:build integration

package failover

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// Broker 1 still runs, but does not learn of its new replica. A plan from its metadata would miss that.
func TestPlanWaitsForABrokerWhoseMetadataLags(t *testing.T) {
	t.Parallel()
	c, network := harness.Hosts{Brokers: 3, Controllers: 1, Settings: []string{"broker.session.timeout.ms=600000"}}.Start(t)
	w := harness.NewWorld(t, c)
	w.CreateOn("known", []int32{2, 1})
	w.AwaitISR("known", 1, 2)
	network.Cut(1, 101)
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: "new", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
	}
	created := harness.AskAt[*kmsg.CreateTopicsResponse](w, 2, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	if code := created.Topics[0].ErrorCode; code != 0 {
		t.Fatalf("CreateTopics: error %d", code)
	}

	plan := []string{"broker", "decommission", "1", "--dry-run", "--bootstrap-server", c.Node(2).Address}
	if stdout, stderr, ok := harness.Run(t, append(plan, "--timeout", "2s")...); ok {
		t.Fatalf("a plan was made while broker 1 lags:\n%s%s", stdout, stderr)
	}
	network.Heal()
	check.Contains(t, harness.MustRun(t, append(plan, "--timeout", "2m")...), "2 partition(s) change")
}
