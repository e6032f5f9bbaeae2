//go:build integration

package clients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/tiertest"
)

// TestFranzRoundTrip: 100,000 records with keys and headers in each codec, from
// an idempotent producer that pipelines, come back equal and in order.
func TestFranzRoundTrip(t *testing.T) {
	t.Parallel()
	cluster := &harness.Cluster{Nodes: []*harness.Node{harness.Start(t)}}
	recs := clustertest.Sample(100_000)
	for _, codec := range codecs {
		t.Run(codec, func(t *testing.T) {
			w, topic := harness.NewWorld(t, cluster), "franz-"+codec
			clustertest.CreateTopic(w, topic, 1)
			clustertest.Write(w, topic, recs, kgo.ProducerBatchCompression(clustertest.Codecs[codec]))
			clustertest.MustRead(w, topic, recs)
			if end := w.Ends(topic)[0]; end != int64(len(recs)) {
				t.Errorf("the log ends at %d", end)
			}
		})
	}
}

// TestKcatRoundTrip: the same with kcat, whose library is librdkafka. A header
// of kcat's command line is the same for all records of a run, so each run
// has its own.
func TestKcatRoundTrip(t *testing.T) {
	t.Parallel()
	kcat := harness.Need(t, "kcat", "apt-get install kcat")
	n := harness.Start(t)
	recs := clustertest.Sample(100_000)
	for _, codec := range codecs {
		t.Run(codec, func(t *testing.T) {
			topic := "kcat-" + codec
			// The topic is created automatically (auto.create.topics.enable).
			var in strings.Builder
			for i := range recs {
				recs[i].Header = codec
				in.WriteString(recs[i].Key + "\t" + recs[i].Value + "\n")
			}
			check.Output(t, in.String(), kcat, "-b", n.Address, "-P", "-t", topic, "-p", "0", "-K", "\t", "-z", codec, "-H", "h="+codec)
			tiertest.BeforeRead(t, clustertest.NewClient(t, n.Address), topic)
			out := check.Output(t, "", kcat, "-q", "-b", n.Address, "-C", "-t", topic, "-p", "0", "-o", "beginning", "-e", "-f", `%k\t%s\t%h\n`)
			clustertest.MustEqual(t, fromLines(t, out, "h="), recs)
		})
	}
}

// TestConsoleRoundTrip: 100,000 records with keys and headers in each codec
// through Kafka's console producer (idempotent by default) and its console
// consumer, which reads a partition without a group.
func TestConsoleRoundTrip(t *testing.T) {
	harness.Soak(t)
	kafka := harness.KafkaTools(t)
	n := harness.Start(t)
	recs := clustertest.Sample(100_000)
	var in strings.Builder
	for _, r := range recs {
		in.WriteString("h:" + r.Header + "\t" + r.Key + "\t" + r.Value + "\n")
	}
	for _, codec := range codecs {
		t.Run(codec, func(t *testing.T) {
			topic := "console-" + codec
			clustertest.CreateTopic(harness.NewWorld(t, &harness.Cluster{Nodes: []*harness.Node{n}}), topic, 1)
			check.Output(t, in.String(), kafka, "console-producer", "--bootstrap-server", n.Address, "--topic", topic,
				"--compression-codec", codec, "--reader-property", "parse.key=true", "--reader-property", "parse.headers=true")
			tiertest.BeforeRead(t, clustertest.NewClient(t, n.Address), topic)
			out := check.Output(t, "", kafka, "console-consumer", "--bootstrap-server", n.Address, "--topic", topic, "--partition", "0",
				"--offset", "earliest", "--max-messages", "100000", "--timeout-ms", "60000", "--formatter-property", "print.key=true", "--formatter-property", "print.headers=true")
			var got []clustertest.Record
			for _, r := range fromLines(t, out, "") {
				got = append(got, clustertest.Record{Header: strings.TrimPrefix(r.Key, "h:"), Key: r.Value, Value: r.Header})
			}
			clustertest.MustEqual(t, got, recs)
		})
	}
}

// fromLines parses one record a line: key, value and header, separated by tabs.
func fromLines(t *testing.T, out, headerPrefix string) []clustertest.Record {
	t.Helper()
	var recs []clustertest.Record
	for line := range strings.Lines(out) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(fields) != 3 {
			t.Fatalf("line %q is not key, value, header", line)
		}
		recs = append(recs, clustertest.Record{Key: fields[0], Value: fields[1], Header: strings.TrimPrefix(fields[2], headerPrefix)})
	}
	return recs
}
