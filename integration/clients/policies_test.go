//go:build integration

package clients

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestAdminClientsReportPolicyViolations(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "clients without a login")
	c := harness.StartCluster(t, 3)
	w := harness.NewWorld(t, c)
	w.CreateOn("orders", []int32{1, 2})
	w.CreateOn("offline", []int32{3})
	w.Produce("orders", "a", "b")
	address := c.Node(1).Address
	klamm := func(args ...string) string { return harness.MustRun(t, append(args, "-b", address)...) }
	klamm("config", "set", "brokers", "klamm.policy.min.replication.factor=2", "klamm.policy.max.partitions=4", "klamm.policy.topic.names=[a-z]+",
		"klamm.policy.config.limits=retention.ms=1h..30d", "klamm.policy.protected.topics=orders|offline")
	c.Node(3).Stop()
	w.Await("the offline partition", func() bool { return w.Partitions("offline")[0].Leader < 0 })

	const few = "Topic 'few' needs at least 2 replicas, but would have 1 (klamm.policy.min.replication.factor)."
	const unlimited = "Topic 'orders' would have retention.ms=-1, but the limit is retention.ms=1h..30d (klamm.policy.config.limits)."
	const undeletable = "Topic 'orders' is protected, so it cannot be deleted. Remove it from klamm.policy.protected.topics first."
	common := map[string]string{
		"create few":     few,
		"create many":    "Topic 'many' may have at most 4 partitions, but would have 5 (klamm.policy.max.partitions).",
		"create Upper":   "The topic name 'Upper' does not match [a-z]+ (klamm.policy.topic.names).",
		"create short":   "Topic 'short' would have retention.ms=1000, but the limit is retention.ms=1h..30d (klamm.policy.config.limits).",
		"validate":       few,
		"grow":           "Topic 'orders' may have at most 4 partitions, but would have 5",
		"alter":          unlimited,
		"delete records": "", // the response has no message
		"elect":          "Topic 'offline' is protected, so only klamm partition recover",
	}
	expect := func(output, code string, refusals ...map[string]string) {
		t.Helper()
		for _, some := range refusals {
			for request, message := range some {
				check.Contains(t, "\n"+output, "\n"+request+": "+code+": "+message)
			}
		}
	}

	tools := harness.KafkaTools(t)
	java := check.Output(t, "", tools, "java", "testdata/policies/Violations.java", address)
	check.Contains(t, java, "create java: ok")
	expect(java, "PolicyViolationException", common, map[string]string{
		"delete":       undeletable,
		"delete by ID": undeletable,
		"reassign":     "Topic 'orders' is protected, so its replication factor cannot drop from 2 to 1.",
		"default":      "The new default is refused for 2 topic(s) that inherit it. Topic 'offline' is protected, so retention.ms cannot change",
	})

	_, python := harness.Python.Ready(t)
	librdkafka := check.Output(t, "", append(append([]string{"env"}, python...), "testdata/policies/violations.py", address)...)
	check.Contains(t, librdkafka, "create librdkafka: ok")
	expect(librdkafka, "POLICY_VIOLATION", common, map[string]string{
		"replace": unlimited,
		"delete":  "", // DeleteTopics has a message only from v5
	})

	for args, message := range map[string]string{"--create --topic few --replication-factor 1": few, "--delete --topic orders": undeletable} {
		out, err := check.Command(t, tools, append([]string{"topics", "--bootstrap-server", address}, strings.Fields(args)...)...).CombinedOutput()
		check.Equal(t, "kafka-topics "+args+" fails", err != nil, true)
		check.Contains(t, string(out), message)
	}
	check.Equal(t, "the records of orders", strings.Join(w.Consume("orders", 2), " "), "a b")
}
