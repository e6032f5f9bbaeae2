package tombstone

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

func TestReportHasTheReleasedLayout(t *testing.T) {
	var tags kmsg.Tags
	Report{TopicID: topicID, Epoch: 2, Offset: 3}.AddTo(&tags)
	const want = "01000000000000000000000000000000" + "00000002" + "0000000000000003"
	if got := hex.EncodeToString(wire.Compaction.Value(&tags)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzCompactionReport(f *testing.F) {
	f.Add(make([]byte, reportBytes))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, field []byte) {
		var in, out kmsg.Tags
		wire.Compaction.Set(&in, field)
		if report, ok := ReportOf(&in); ok {
			report.AddTo(&out)
			if !bytes.Equal(in.AppendEach(nil), out.AppendEach(nil)) {
				t.Errorf("%x is read as %+v", field, report)
			}
		}
	})
}
