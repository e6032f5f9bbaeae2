//go:build integration

package operations

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// startWithFiles starts a controller and brokers whose files differ.
func startWithFiles(t *testing.T, brokers int, ofController, ofBrokers []string) shell {
	t.Helper()
	harness.NotInProduction(t, "keys in the other role's file")
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, slices.Repeat([]harness.Kind{harness.Klamm}, brokers))
	for _, n := range c.Nodes {
		n.Stop()
		n.Configure(ofBrokers...)
	}
	c.Controllers[0].Stop()
	c.Controllers[0].Configure(ofController...)
	c.Restart()
	return newShell(harness.NewWorld(t, c))
}

func TestEachRoleHasItsOwnFile(t *testing.T) {
	t.Parallel()
	cluster := startWithFiles(t, 3,
		[]string{"default.replication.factor=3", "num.partitions=2", "log.flush.interval.messages=1", "klamm.policy.exempt.topics=orders-{eu,us}"},
		[]string{"num.partitions=4", "min.insync.replicas=2", "klamm.policy.max.partitions=9", "log.retention.hours=-1", "log.initial.task.delay.ms=77"})
	controller := cluster.Controllers[0]
	cluster.await(0, "cluster health")
	cluster.expect(0, "topic create orders orders-eu -c internal.segment.bytes=5000")
	cluster.awaitEverywhere(0, "topic describe orders-eu")
	run := func(name string, test func(s shell)) {
		t.Run(name, func(t *testing.T) { test(newShell(harness.NewWorld(t, cluster.Cluster))) })
	}

	run("an auto-creation takes what the broker does not set from the controller", func(s shell) {
		req := harness.MetadataRequest("auto")
		req.AllowAutoTopicCreation = true
		var partitions []kmsg.MetadataResponseTopicPartition
		s.Await("the topic", func() bool {
			partitions = harness.Ask[*kmsg.MetadataResponse](s.World, req).Topics[0].Partitions
			return len(partitions) > 0
		})
		check.Equal(s.T, "partitions", len(partitions), 4)
		check.Equal(s.T, "replicas", len(partitions[0].Replicas), 3)
	})
	run("keys in the wrong file are named", func(s shell) {
		s.expect(2, "config check --strict "+controller.Config(), "log.flush.interval.messages is 1 on node [101], but only brokers read it")
		health := s.await(0, "cluster health", "num.partitions is 4 on nodes [1 2 3]", "klamm.policy.max.partitions is 9",
			"log.flush.interval.messages is 1", "klamm config set brokers min.insync.replicas=2")
		check.Equal(s.T, "lines about num.partitions", strings.Count(health, "num.partitions"), 1)
		s.expect(2, "config check --strict "+s.Nodes[0].Config(), "klamm.policy.max.partitions is 9 on node [1], but the controllers decide it")
	})
	run("topics with one replica cause one warning", func(s shell) {
		s.expect(0, "topic create lone-a lone-b -r 1")
		s.await(0, "cluster health", "topics with one replica, which the loss of one disk destroys: lone-a, lone-b;")
	})
	run("a pattern says what it matches", func(s shell) {
		s.await(0, "cluster health", "write 'orders-(eu|us)', which would add 1 topic(s)")
		for _, key := range []string{"klamm.policy.protected.topics", "klamm.balancer.exclude.topics", "klamm.backup.exclude.topics"} {
			s.await(0, "config set brokers "+key+"=orders*", key+" matches 1 of", "topic(s): orders\n", "write 'orders.*', which would add orders-eu")
			s.await(0, "cluster health", key+": 'orders*' is a regular expression")
		}
	})
	run("a protection knows the brokers' retention", func(s shell) {
		s.await(0, "config set brokers klamm.policy.protected.topics=orders")
		s.expect(1, "config set orders retention.ms=30d", `retention.ms cannot change from "-1"`)
		s.expect(1, "config set brokers log.retention.ms=30d", `retention.ms cannot change from "-1"`)
	})
	run("internal keys are described once they are set", func(s shell) {
		s.expect(0, "config describe orders", "internal.segment.bytes topic 5000")
		s.expect(0, "config describe brokers/1", "log.initial.task.delay.ms server.properties 77")
		check.Equal(s.T, "an unset internal key is listed", s.run("config describe groups/g --all").has("streams.task.offset.interval.ms"), false)
		s.expect(0, "config set groups/g streams.task.offset.interval.ms=45000")
		s.await(0, "config describe groups/g", "streams.task.offset.interval.ms group 45000")
	})
}
