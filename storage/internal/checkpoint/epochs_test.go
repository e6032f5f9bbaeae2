package checkpoint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/protocol"
)

// TestEpochs runs testdata/epochs: the history of leader epochs.
func TestEpochs(t *testing.T) {
	datadriven.Walk(t, "testdata/epochs", func(t *testing.T, path string) {
		var c Epochs
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var epoch int32
			var offset int64
			d.MaybeScanArgs(t, "epoch", &epoch)
			d.MaybeScanArgs(t, "offset", &offset)
			switch d.Cmd {
			case "new":
				c = Epochs{}
			case "assign":
				c.Assign(protocol.LeaderEpoch(epoch), offset)
			case "see":
				c.Observe(protocol.LeaderEpoch(epoch), offset)
			case "replace": // by the epochs and offsets of the input
				var from int64
				d.MaybeScanArgs(t, "from", &from)
				var seen Epochs
				for line := range strings.Lines(d.Input) {
					if _, err := fmt.Sscan(line, &epoch, &offset); err != nil {
						d.Fatalf(t, "%q: %v", line, err)
					}
					seen.Assign(protocol.LeaderEpoch(epoch), offset)
				}
				var to int64
				d.MaybeScanArgs(t, "to", &to)
				c.Replace(from, to, seen.Entries)
			case "truncate-end":
				c.TruncateFromEnd(offset)
			case "truncate-start":
				c.TruncateFromStart(offset)
			case "end-offset-for": // offset is the log end
				found, end := c.EndOffsetFor(protocol.LeaderEpoch(epoch), offset)
				return fmt.Sprintf("epoch %d ends at %d\n", found, end)
			case "epoch-for":
				return fmt.Sprintf("epoch %d\n", c.EpochFor(offset))
			default:
				d.Fatalf(t, "unknown command %s", d.Cmd)
			}
			out := string(FormatEpochs(c.Entries))
			if _, err := ParseEpochs([]byte(out)); err != nil {
				d.Fatalf(t, "the file of %v is unreadable: %v", c.Entries, err)
			}
			return strings.Join(strings.Split(out, "\n")[2:], "\n")
		})
	})
}
