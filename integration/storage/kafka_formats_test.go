//go:build integration

package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// TestDumpLog: Kafka's dump tool reads our segments, indexes and producer
// snapshots, and our metadata log with its records.
func TestDumpLog(t *testing.T) {
	t.Parallel()
	kafka := harness.KafkaTools(t)
	n := harness.Start(t)
	const topic, segment = "dumped", "00000000000000000000"
	clustertest.CreateTopic(n.World(), topic, 1, "index.interval.bytes=100")
	clustertest.Write(n.World(), topic, clustertest.Sample(10_000))
	n.Stop()
	dump := func(args ...string) string {
		t.Helper()
		out := check.Output(t, "", append([]string{kafka, "dump-log"}, args...)...)
		for _, bad := range []string{"isvalid: false", "Found timestamp mismatch", "Mismatches in", "Non-secutive offsets", "Non-consecutive offsets", "Index position", "Could not", "Exception"} {
			if strings.Contains(out, bad) {
				t.Errorf("dump-log %s says %q:\n%s", strings.Join(args, " "), bad, check.Clip(out))
			}
		}
		return out
	}
	replica := n.Data(topic + "-0")
	log := dump("--deep-iteration", "--print-data-log", "--files", filepath.Join(replica, segment+".log"))
	if records := strings.Count(log, "| offset: "); records != 10_000 {
		t.Errorf("the dump has %d records", records)
	}
	check.Contains(t, log, "| offset: 9999 ", "headerKeys: [h] ", "producerId: ")
	dump("--files", filepath.Join(replica, segment+".index"))
	dump("--files", filepath.Join(replica, segment+".timeindex"))
	check.Contains(t, dump("--files", filepath.Join(replica, "00000000000000010000.snapshot")), "producerId: ", "lastOffset: 9999")
	metadata := dump("--cluster-metadata-decoder", "--files", n.Data("__cluster_metadata-0", segment+".log"))
	check.Contains(t, metadata,
		"LeaderChange", `{"type":"FEATURE_LEVEL_RECORD","version":0,"data":{"name":"metadata.version","featureLevel":33}}`,
		`"type":"REGISTER_BROKER_RECORD"`, `"type":"TOPIC_RECORD","version":0,"data":{"name":"dumped"`, `"type":"PARTITION_RECORD"`,
		`{"type":"CONFIG_RECORD","version":0,"data":{"resourceType":2,"resourceName":"dumped","name":"index.interval.bytes","value":"100"}}`,
		`"type":"PRODUCER_IDS_RECORD"`)
	checkpoint := dump("--cluster-metadata-decoder", "--files", n.Data("__cluster_metadata-0", segment+"-0000000000.checkpoint"))
	check.Contains(t, checkpoint, "SnapshotHeader", `"name":"transaction.version"`)
}

// TestKafkaOpensOurDirectory: a real Kafka node, started on a copy of our data
// directory after a clean stop, serves the same records.
func TestKafkaOpensOurDirectory(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	recs := clustertest.Sample(20_000)
	for _, codec := range []string{"none", "zstd"} {
		clustertest.CreateTopic(n.World(), "moved-"+codec, 1)
		clustertest.Write(n.World(), "moved-"+codec, recs, kgo.ProducerBatchCompression(clustertest.Codecs[codec]))
	}
	n.Stop()

	// The copy has other ports, so that nothing of it can reach the original.
	peer := harness.Configured(t, harness.Kafka)
	check.NoError(t, os.CopyFS(peer.Data(), os.DirFS(n.Data())))
	peer.Restart()
	for _, codec := range []string{"none", "zstd"} {
		clustertest.MustRead(peer.World(), "moved-"+codec, recs)
	}
	// It goes on where we stopped: the next record has the next offset.
	clustertest.Write(peer.World(), "moved-none", recs[:1])
	if end := peer.World().Ends("moved-none")[0]; end != int64(len(recs))+1 {
		t.Errorf("after one more record the log ends at %d", end)
	}
	peer.Stop()
}
