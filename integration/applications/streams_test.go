//go:build integration

package applications

import (
	"strconv"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// startStreams starts an instance of StreamsCount, which keeps its state directory when
// it is restarted.
func (w *world) startStreams(name, classPath string, settings ...string) {
	w.T.Helper()
	config := properties(w.T, append([]string{
		"bootstrap.servers=" + bootstrap(w.World),
		"application.id=count",
		"processing.guarantee=exactly_once_v2",
		"state.dir=" + w.T.TempDir(),
		"commit.interval.ms=300",
		// Without a cache, each input has a result.
		"statestore.cache.max.bytes=0",
	}, settings...)...)
	w.instances = append(w.instances, startJVM(w.T, name, classPath, func() []string {
		return []string{"StreamsCount", config, inputTopic, outputTopic, strconv.Itoa(keys)}
	}))
}

// With in-memory state, each start restores the whole changelog and uses a new
// transactional ID. Only its timeout ends the transaction of the killed instance.
func TestStreamsCountsExactlyOnce(t *testing.T) {
	classPath := harness.JavaClassPath(t, "testdata/streams/pom.xml", "StreamsCount.java")
	w := newWorld(t)
	w.startStreams("streams", classPath,
		"dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers",
		"transaction.timeout.ms=4000",
		// A static member takes over from its predecessor without waiting for the session timeout.
		"group.instance.id=streams",
	)
	w.input = feedTopic(w.World)
	w.run(counted, killCoordinator, killApplication)
}

// With RocksDB, a restarted instance has the same transactional ID and fences its
// predecessor. Tasks move between the instances in each rebalance.
func TestStreamsCountsExactlyOnceAcrossRebalances(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/streams/rocksdb-pom.xml", "StreamsCount.java")
	for _, feature := range []string{"transaction.version=1", "transaction.version=2"} {
		t.Run(feature, func(t *testing.T) {
			w := newWorld(t, "--feature", feature)
			for _, name := range []string{"streams-1", "streams-2"} {
				w.startStreams(name, classPath, "num.standby.replicas=1", "session.timeout.ms=6000", "heartbeat.interval.ms=1000")
			}
			w.input = feedTopic(w.World)
			w.run(counted, soakFaults...)
		})
	}
}
