//go:build integration

package clients

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// startStreams starts an instance of StreamsCount.
func (w *pipeline) startStreams(name, classPath string, settings ...string) {
	w.T.Helper()
	w.instances = append(w.instances, apptest.StartStreams(w.World, name, classPath, settings...))
}

// With in-memory state, each start restores the whole changelog and uses a new
// transactional ID. Only its timeout ends the transaction of the killed instance.
func TestStreamsCountsExactlyOnce(t *testing.T) {
	t.Parallel()
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/pom.xml", "StreamsCount.java")
	w := newPipeline(t)
	w.startStreams("streams", classPath,
		"dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers",
		"transaction.timeout.ms=4000",
		// A static member takes over from its predecessor without waiting for the session timeout.
		"group.instance.id=streams",
	)
	w.input = apptest.FeedTopic(w.World)
	w.run(apptest.Counted, killCoordinator, killApplication)
}

// With RocksDB, a restarted instance has the same transactional ID and fences its
// predecessor. Tasks move between the instances in each rebalance.
func TestStreamsCountsExactlyOnceAcrossRebalances(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/rocksdb-pom.xml", "StreamsCount.java")
	for _, feature := range []string{"transaction.version=1", "transaction.version=2"} {
		t.Run(feature, func(t *testing.T) {
			w := newPipeline(t, "--feature", feature)
			for _, name := range []string{"streams-1", "streams-2"} {
				w.startStreams(name, classPath, "num.standby.replicas=1", "session.timeout.ms=6000", "heartbeat.interval.ms=1000")
			}
			w.input = apptest.FeedTopic(w.World)
			w.run(apptest.Counted, soakFaults...)
		})
	}
}

// With the streams protocol (KIP-1071), the coordinator creates the repartition and
// changelog topics, and assigns the active and standby tasks.
func TestStreamsProtocolCountsExactlyOnce(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/rocksdb-pom.xml", "StreamsCount.java")
	w := newPipeline(t)
	grouptest.Configure(w.World, apptest.StreamsGroup, "streams.num.standby.replicas", "1")
	w.input = apptest.FeedTopic(w.World)
	for _, name := range []string{"streams-1", "streams-2"} {
		w.startStreams(name, classPath, "group.protocol=streams")
	}
	w.awaitStandbyTasks()
	w.run(apptest.Counted, append(slices.Clone(soakFaults), killGroupCoordinator, killGroupCoordinator)...)
	w.awaitStandbyTasks()
}

// awaitStandbyTasks waits until the streams group is stable, with an active task for each
// partition of both subtopologies, and a standby task for each that has a store.
func (w *pipeline) awaitStandbyTasks() {
	w.T.Helper()
	w.await("a stable streams group with standby tasks", func() bool {
		resp, err := grouptest.Ask(w.World, apptest.StreamsGroup, &kmsg.StreamsGroupDescribeRequest{Groups: []string{apptest.StreamsGroup}},
			func(r *kmsg.StreamsGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode })
		group, active, standby := resp.Groups[0], 0, 0
		for _, m := range group.Members {
			active += countTasks(m.Assignment.ActiveTasks)
			standby += countTasks(m.Assignment.StandbyTasks)
		}
		return err == nil && group.State == "Stable" && len(group.Members) == len(w.instances) &&
			active == 2*apptest.Partitions && standby == apptest.Partitions
	})
}

func countTasks(ids []kmsg.TaskIDs) (count int) {
	for _, id := range ids {
		count += len(id.Partitions)
	}
	return count
}

func killGroupCoordinator(w *pipeline) {
	w.killBroker(w.World, grouptest.Coordinator(w.World, apptest.StreamsGroup), "the group coordinator")
}
