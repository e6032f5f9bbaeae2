//go:build integration

package mirror

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

func TestMirrorNamesTheTopicsThatThePoliciesRefuse(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	nodelog.Expect(t, "POLICY_VIOLATION")
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, "klamm.policy.config.limits=retention.ms=..30d")
	source := m.Source.World
	clustertest.CreateOnAll(source, "orders", 1)
	clustertest.CreateOnAll(source, "archive", 1, "retention.ms=-1")
	source.Produce("orders", "a")
	source.Produce("archive", "a")

	const violation = "Topic 'archive' would have retention.ms=-1"
	m.Run(0, "mirror create old $S --topics order* --dry-run", "--topics: 'order*' is a regular expression", "which would add orders")
	m.Run(0, "mirror create old $S --topics orders|archive --dry-run", "topic archive will not be copied", violation)
	m.Run(1, "mirror create old $S --topics orders|archive --yes", "does not work yet", violation)
	m.AwaitCopy("orders")
	m.Run(0, "config set brokers klamm.policy.exempt.topics=archive")
	m.AwaitCopy("archive")
	check.Equal(t, "the copied retention", configOf(m.Target, "archive", "retention.ms"), "-1")
}

// A refused topic is absent, and a refused change leaves the topic as it was.
func TestMirrorUnderPoliciesKeepsAProtectedTopic(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	nodelog.Expect(t, "POLICY_VIOLATION")
	m, source, target := start(t)
	for _, w := range []*harness.World{source, target} {
		clustertest.CreateOnAll(w, "ledger", 1)
	}
	target.Produce("ledger", "own")
	source.Produce("ledger", "foreign")
	clustertest.CreateOnAll(source, "wide", 3)
	clustertest.CreateOnAll(source, "orders", 1, "retention.ms=86400000")
	source.Produce("orders", "a", "b", "c")
	m.Run(0, "config set brokers klamm.policy.max.partitions=2 klamm.policy.protected.topics=ledger|orders")

	const onSourceToo = "protect these on the source too: orders"
	m.Run(0, "mirror create old $S --topics .* --dry-run", "topic wide will not be copied", onSourceToo)
	m.Run(0, "mirror create old $S --topics ledger|orders --yes")
	m.AwaitCopy("orders")
	m.Run(0, "config set brokers klamm.policy.protected.topics=ledger|orders", onSourceToo)

	onSource := func(args ...string) { harness.MustRun(t, append(args, "-b", source.Nodes[0].Address)...) }
	onSource("config", "set", "topics/orders", "retention.ms=3600000")
	m.AwaitOutput(status, "Topic 'orders' is protected, so retention.ms cannot change")
	m.Run(1, promote, "retention.ms")
	check.Equal(t, "the retention", configOf(target, "orders", "retention.ms"), "86400000")
	onSource("config", "set", "topics/orders", "retention.ms=86400000")
	check.Equal(t, "CreatePartitions on the source", growTo(source, "orders", 3), protocol.None)
	m.AwaitOutput(status, "Topic 'orders' may have at most 2 partitions")
	check.Equal(t, "the partitions", len(target.Partitions("orders")), 1)

	m.Run(0, "mirror alter old $S --topics .* --yes", "topic wide will not be copied")
	deleteTopic(source, "orders")
	deleteTopic(source, "ledger")
	m.AwaitOutput(status, "Topic 'wide' may have at most 2 partitions")
	check.Equal(t, "the partitions of wide", len(target.Partitions("wide")), 0)

	m.Run(0, "mirror pause old --yes")
	m.Run(1, "topic delete orders --yes", "is protected")
	m.Run(1, "mirror delete old --yes", "not promoted")
	m.Run(0, failover)
	m.Run(0, "mirror delete old --yes")
	mustHave(target, "orders", three)
	mustHave(target, "ledger", "0:own")
}

// A mirrored topic has no retention of its own, so this is the exception of which the commands warn.
func TestMirrorFollowsTheLogStartOfAProtectedTopic(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	source.Produce("orders", "a", "b", "c")
	m.Run(0, "config set brokers klamm.policy.protected.topics=orders")
	m.Run(0, "mirror create old $S --topics orders --yes", "a mirror deletes the records that its source has deleted")
	m.AwaitCopy("orders")
	check.Equal(t, "DeleteRecords on the source", deleteRecords(source, "orders", 2), protocol.None)
	m.Await("the source's log start", func() bool { return mirrortest.LogStart(target, "orders", 0) == 2 })
}
