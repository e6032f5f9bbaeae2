//go:build integration

package clients

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// A secured cluster of three combined Kafka nodes becomes klamm by the steps of
// docs/operate/migration.md, while Streams keeps running as a user with ACLs.
func TestStreamsCountsExactlyOnceAcrossAMigration(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/pom.xml", "StreamsCount.java")
	s := harness.NewSecurity(t, "SASL_SSL", "PLAIN")
	cluster := harness.ConfiguredCluster(t, harness.Kafka, 3, s.Settings(append([]string{
		"default.replication.factor=3", "min.insync.replicas=2", "group.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		// Kafka compacts the changelog before the migration.
		"log.roll.ms=2000", "log.cleaner.backoff.ms=500", "log.cleaner.min.cleanable.ratio=0.01",
	}, harness.Authorizer...)...)...)
	for _, n := range cluster.Nodes {
		n.Format()
	}
	cluster.Restart()
	w := pipelineOn(harness.NewWorld(t, cluster, append(s.Options("admin"), kgo.MetadataMinAge(100*time.Millisecond))...))
	w.Pause = 50 * time.Millisecond
	as := func(user string, args ...string) []string {
		return append(args, "-b", clustertest.Servers(w.World), "--command-config", s.CommandConfig(user, harness.Password(user)))
	}
	klamm := func(args ...string) { t.Helper(); w.logf("%s", harness.MustRun(t, as("admin", args...)...)) }

	klamm("acl", "add", "User:alice", "read", "topic:"+apptest.InputTopic)
	klamm("acl", "add", "User:alice", "write", "topic:"+apptest.OutputTopic)
	klamm("acl", "add", "User:alice", "all", "topic:"+apptest.StreamsGroup, "group:"+apptest.StreamsGroup,
		"transactional-id:"+apptest.StreamsGroup, "--prefixed")
	login := check.ReadFile(t, s.CommandConfig("alice", harness.Password("alice")))
	w.input = apptest.FeedTopic(w.World)
	w.startStreams("streams", classPath, string(login), "group.instance.id=streams",
		"dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers")
	w.catchUp()
	w.await("Kafka to compact the changelog", func() bool {
		checkpoint, _ := os.ReadFile(cluster.Nodes[0].Data("cleaner-offset-checkpoint")) // missing at first
		return strings.Contains(string(checkpoint), "-changelog ")
	})

	klamm("cluster", "health", "--wait", w.Patience.String())
	klamm("migrate", "check")
	for _, n := range cluster.Nodes {
		harness.MustRun(t, "migrate", "check", n.Config())
	}
	harness.StopVoters(cluster.Nodes...)
	w.logf("Kafka has stopped")
	harness.Migrate(t, cluster.Nodes...)
	w.logf("klamm serves")
	klamm("cluster", "health", "--wait", w.Patience.String())
	w.catchUp()

	// The in-memory counts are now restored from the changelog that Kafka has compacted.
	w.instances[0].Kill()
	w.instances[0].Start()
	w.catchUp()
	w.verify(apptest.Counted)
	if _, errOut, ok := harness.Run(t, as("bob", "topic", "describe", apptest.OutputTopic)...); ok || !strings.Contains(errOut, "TOPIC_AUTHORIZATION_FAILED") {
		t.Errorf("a user without ACLs: %s", errOut)
	}
	for _, n := range cluster.Nodes {
		checkLog(t, n)
	}
}
