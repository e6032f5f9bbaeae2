package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// TestCheckExplainsEachFinding runs testdata/check/findings.txt. Each command stops a new fullReplica,
// changes its files as the input says, and prints the report:
//
//	check [killed] [repair] [compacted] [unknown-topic] [without=(OFFSET, ...)]
//	remove FILE | write FILE TEXT | copy FILE FILE | cut FILE SIZE | flip OFFSET BYTE BITS
//
// A file's name is relative to the replica's directory, and its offset needs no leading zeros.
func TestCheckExplainsEachFinding(t *testing.T) {
	datadriven.RunTest(t, "testdata/check/findings.txt", func(t *testing.T, d *datadriven.TestData) string {
		var without []int
		d.MaybeScanArgs(t, "without", &without)
		r := fullReplica(t, without...)
		if d.HasArg("killed") {
			r.mem = r.mem.Kill()
		} else {
			closeStore(t, r.store, 1)
		}
		for line := range strings.Lines(d.Input) {
			r.changeFile(strings.Fields(line))
		}
		var done, total int64
		report, err := Check(t.Context(), r.mem, "/d", CheckOptions{
			Repair: d.HasArg("repair"),
			Topic: func(protocol.TopicPartition) (protocol.UUID, LogConfig) {
				cfg := smallConfig()
				cfg.Compaction.Enabled = d.HasArg("compacted")
				if d.HasArg("unknown-topic") {
					return protocol.ZeroUUID, cfg
				}
				return protocol.UUID{1}, cfg
			},
			Progress: func(checked, all int64) { done, total = checked, all },
		})
		check(t, err)
		return strings.ReplaceAll(describeReport(report), strings.Repeat("0", 18), "") + fmt.Sprintf("checked %d of %d bytes", done, total)
	})
}

func (r *testReplica) changeFile(words []string) {
	path := func(name string) string {
		var base int64
		var suffix string
		if _, err := fmt.Sscanf(name, "%d%s", &base, &suffix); err == nil {
			name = segment.FileName(base, suffix)
		}
		return filepath.Join("/d/t-0", name)
	}
	number := func(i int) (n int) {
		_, err := fmt.Sscan(words[i], &n)
		check(r.t, err)
		return n
	}
	var err error
	switch words[0] {
	case "remove":
		err = r.mem.Remove(path(words[1]))
	case "write":
		err = durable.WriteFile(r.mem, path(words[1]), []byte(strings.ReplaceAll(strings.Join(words[2:], " "), `\n`, "\n")))
	case "copy":
		err = durable.WriteFile(r.mem, path(words[2]), readFile(r.t, r.mem, path(words[1])))
	case "cut":
		err = durable.WriteFile(r.mem, path(words[1]), readFile(r.t, r.mem, path(words[1]))[:number(2)])
	case "flip":
		r.flip(int64(number(1)), number(2), byte(number(3)))
	default:
		err = errors.New("unknown change " + words[0])
	}
	check(r.t, err)
}

func describeReport(report CheckReport) string {
	var out strings.Builder
	for _, f := range report.Findings {
		fmt.Fprintf(&out, "%s %s", f.Severity, f.Path)
		if f.Position != nil {
			fmt.Fprintf(&out, " byte %d", *f.Position)
		}
		if f.Offset != nil {
			fmt.Fprintf(&out, " offset %d", *f.Offset)
		}
		fmt.Fprintf(&out, ": %s\n", f.Problem)
		if f.AtStart != "" {
			fmt.Fprintf(&out, "  a start %s\n", f.AtStart)
		}
	}
	for _, l := range report.Logs {
		fmt.Fprintf(&out, "%+v\n", l)
	}
	return out.String()
}
