//go:build integration

package integration

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// TestKcatRoundTrip: the same with kcat, whose library is librdkafka. A header
// of kcat's command line is the same for all records of a run, so each run
// has its own.
func TestKcatRoundTrip(t *testing.T) {
	kcat := harness.Need(t, "kcat", "apt-get install kcat")
	n := harness.Start(t)
	recs := clustertest.Sample(100_000)
	for _, codec := range codecs {
		t.Run(codec, func(t *testing.T) {
			topic := "kcat-" + codec
			// No topic is created: asking for it does, auto.create.topics.enable.
			var in strings.Builder
			for i := range recs {
				recs[i].Header = codec
				in.WriteString(recs[i].Key + "\t" + recs[i].Value + "\n")
			}
			check.Output(t, in.String(), kcat, "-b", n.Address, "-P", "-t", topic, "-p", "0", "-K", "\t", "-z", codec, "-H", "h="+codec)
			out := check.Output(t, "", kcat, "-q", "-b", n.Address, "-C", "-t", topic, "-p", "0", "-o", "beginning", "-e", "-f", `%k\t%s\t%h\n`)
			clustertest.MustEqual(t, fromLines(t, out, "h="), recs)
		})
	}
}

// fromLines reads Key, Value and Header, tab between them, a record a line.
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
