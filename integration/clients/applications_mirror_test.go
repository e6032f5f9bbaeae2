//go:build integration

package clients

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

// These applications move from Kafka to klamm by the steps of docs/operate/move-in.md.

// mirrorKafka starts one Kafka node, and three klamm nodes that mirror all of its topics.
func mirrorKafka(t *testing.T, groups string) *mirrortest.Mirror {
	t.Helper()
	source := mirrortest.StartSource(t, mirrortest.SourceConfig{Kind: harness.Kafka, Settings: []string{
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
		// Kafka compacts a changelog before the move.
		"log.roll.ms=2000", "log.cleaner.backoff.ms=500", "log.cleaner.min.cleanable.ratio=0.01",
	}})
	m := mirrortest.Start(source, 3, "min.insync.replicas=2")
	source.Patience, m.Target.Patience = 3*time.Minute, 3*time.Minute
	m.Create(".*", groups)
	return m
}

// pipelineOnSource feeds the source's input.
func pipelineOnSource(m *mirrortest.Mirror) *pipeline {
	clustertest.CreateTopic(m.Source.World, apptest.InputTopic, apptest.Partitions)
	clustertest.CreateTopic(m.Source.World, apptest.OutputTopic, apptest.Partitions)
	w := pipelineOn(m.Source.World)
	w.input = apptest.FeedTopic(w.World)
	return w
}

func (w *pipeline) stopInput() {
	w.T.Helper()
	w.input.Stop()
	w.await("the last input", func() bool { return w.Count(apptest.InputTopic) == int64(w.input.Count()) })
}

// moveTo promotes the topics once the source is idle, and continues the input on the target.
func (w *pipeline) moveTo(m *mirrortest.Mirror) *pipeline {
	w.T.Helper()
	m.AwaitOutput("mirror promote old --all $S --yes --quiet 1s", "promoted topic "+apptest.OutputTopic)
	m.Run(0, "mirror delete old --yes")
	w.logf("promoted at input %d, with %d results", w.input.Count(), len(w.output.All()))
	moved := pipelineOn(m.Target)
	producer := moved.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	moved.input = apptest.StartFeed(w.T, w.input.Count(), func(n int) error {
		return producer.ProduceSync(moved.Within(), apptest.InputRecord(n)).FirstErr()
	})
	return moved
}

// The application is killed in a transaction, and leaves input and repartitioned records unprocessed.
func TestStreamsCountsExactlyOnceAcrossAMirror(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/rocksdb-pom.xml", "StreamsCount.java")
	settings := []string{"session.timeout.ms=6000", "heartbeat.interval.ms=1000", "repartition.purge.interval.ms=500"}
	m := mirrorKafka(t, ".*")
	w := pipelineOnSource(m)
	w.startStreams("on-kafka", classPath, settings...)
	w.catchUp()
	w.await("Kafka to compact the changelog", func() bool {
		checkpoint, _ := os.ReadFile(w.Nodes[0].Data("cleaner-offset-checkpoint")) // missing at first
		return strings.Contains(string(checkpoint), "-changelog ")
	})
	killApplication(w)
	w.killInstance()
	backlog := w.input.Count() + 100
	w.await("unprocessed input", func() bool { return w.input.Count() >= backlog })
	w.stopInput()

	w = w.moveTo(m)
	w.startStreams("on-klamm", classPath, settings...)
	w.catchUp()
	w.verify(apptest.Counted)
}

// A checkpoint names the transactions that a restored job must commit, and only the source knows those.
// So the job stops after a checkpoint without output.
func TestFlinkCountsExactlyOnceAcrossAMirror(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/flink/pom.xml", "FlinkCount.java")
	m, checkpoints := mirrorKafka(t, ".*"), t.TempDir()
	start := func(w *pipeline, name string, restore ...string) {
		w.instances = append(w.instances, apptest.StartJVM(t, name, classPath, func() []string {
			return append([]string{
				"FlinkCount", clustertest.Servers(w.World), apptest.InputTopic, apptest.OutputTopic,
				strconv.Itoa(apptest.Keys), "INCREMENTING", checkpoints,
			}, restore...)
		}))
	}
	w := pipelineOnSource(m)
	start(w, "on-kafka")
	w.catchUp()
	w.stopInput()
	w.awaitResults(w.input.Count())
	var committed int
	w.await("two more checkpoints", func() bool {
		number, _ := w.latestCheckpoint(checkpoints)
		committed = cmp.Or(committed, number)
		return number >= committed+2
	})
	w.instances[0].Kill()
	_, checkpoint := w.latestCheckpoint(checkpoints)

	w = w.moveTo(m)
	start(w, "on-klamm", checkpoint)
	w.catchUp()
	w.verify(apptest.Counted)
}

func TestSchemaRegistryKeepsItsIDsAcrossAMirror(t *testing.T) {
	harness.Soak(t)
	m := mirrorKafka(t, "none") // each start of the registry reads everything, in a new group
	registry := startSchemaRegistry(m.Source.World)
	for range 3 {
		registry.register()
	}
	registry.Kill()
	m.AwaitCopy("kafkasql-journal")
	m.Promote()
	m.Source.Nodes[0].Kill()
	registry.w = m.Target
	registry.Start()
	registry.mustHaveAllSchemas()
	registry.register()
}
