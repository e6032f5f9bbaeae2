//go:build integration

package clients

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// applicationRules allow the internal topics of Streams and Connect.
var applicationRules = []string{
	"klamm.policy.min.replication.factor=3",
	"klamm.policy.max.partitions=25",
	"klamm.policy.topic.names=[a-zA-Z0-9.-]+",
	"klamm.policy.config.limits=retention.ms=1h..,min.insync.replicas=2..,cleanup.policy=delete|compact",
}

func (w *pipeline) setPolicies(rules ...string) {
	w.T.Helper()
	harness.MustRun(w.T, append([]string{"config", "set", "brokers", "-b", clustertest.Servers(w.World)}, rules...)...)
}

// awaitRefusal waits until the only instance has logged some texts, and starts it again under applicationRules.
func (w *pipeline) awaitRefusal(texts ...string) {
	w.T.Helper()
	j := w.instances[0]
	w.Await(j.Name+" to report the violation", func() bool {
		lacksText := func() bool {
			log := j.Log()
			return slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(log, text) })
		}
		if j.Exited() && lacksText() {
			j.MustRun()
		}
		return !lacksText()
	})
	j.Kill()
	w.setPolicies(applicationRules...)
	j.Start()
}

// With the classic protocol, the application creates its topics, and fails. With the streams protocol,
// the coordinator does, and the application waits.
func TestStreamsUnderPolicies(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/pom.xml", "StreamsCount.java")
	for protocol, failure := range map[string]string{"classic": "StreamsException: Could not create topic", "streams": "Internal topics are missing"} {
		t.Run(protocol, func(t *testing.T) {
			w := newPipeline(t)
			w.setPolicies(applicationRules...)
			w.setPolicies("klamm.policy.config.limits=retention.ms=1h..30d")
			w.input = apptest.FeedTopic(w.World)
			settings := []string{
				"group.protocol=" + protocol,
				"dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers",
			}
			if protocol == "classic" {
				settings = append(settings, "session.timeout.ms=6000", "heartbeat.interval.ms=1000")
			}
			w.startStreams("streams", classPath, settings...)
			w.awaitRefusal(failure, "-repartition' would have retention.ms=-1, but the limit is retention.ms=1h..30d (klamm.policy.config.limits).")
			w.catchUp()
			w.verify(apptest.Counted)
		})
	}
}

func TestConnectUnderPolicies(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, connectPOM)
	w := newPipeline(t)
	w.setPolicies(applicationRules...)
	w.setPolicies("klamm.policy.max.partitions=12")
	url := w.startWorker("worker", classPath)
	w.awaitRefusal("Uncaught exception in herder work thread, exiting",
		"Topic 'connect-offsets' may have at most 12 partitions, but would have 25 (klamm.policy.max.partitions).")
	w.copyFiles(url)
	w.catchUp()
	w.verify(apptest.Copied)
}
