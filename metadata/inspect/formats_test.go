package inspect

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestFormats runs testdata/formats.txt over files that Apache Kafka wrote.
func TestFormats(t *testing.T) {
	datadriven.RunTest(t, "testdata/formats.txt", func(t *testing.T, d *datadriven.TestData) string {
		opts := Options{Format: map[string]Format{"compact": CompactFormat, "summary": SummaryFormat}[d.Cmd], JSON: d.HasArg("json")}
		filter := Filter{SkipNoOps: d.HasArg("skip-no-ops")}
		d.MaybeScanArgs(t, "type", &filter.Types)
		if d.HasArg("log") {
			filter.From = new(int64(0))
		}
		var out strings.Builder
		if err := DumpMatching(&out, kafkaDir, opts, filter); err != nil {
			return err.Error()
		}
		return strings.ReplaceAll(out.String(), kafkaDir+"/", "")
	})
}

// FuzzParse checks that no name or moment makes a parser panic or succeed without a result.
func FuzzParse(f *testing.F) {
	for _, text := range []string{"orders-0", "/topics/orders/partitions/0", "User:alice", "broker 1", "configs/brokers/<default>", "5,541", "7d", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if meanings, err := ParseObjects(text); (err == nil) == (len(meanings) == 0) {
			t.Errorf("%q: %v, %v", text, meanings, err)
		}
		if at, err := ParseAt(text); err == nil && at.Offset != nil && *at.Offset < 0 {
			t.Errorf("%q is the offset %d", text, *at.Offset)
		}
	})
}
