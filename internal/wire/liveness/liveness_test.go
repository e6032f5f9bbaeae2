package liveness

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const encoded = "\x00\x00\x13\x88" + "\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x01\x00"

func TestReportEncodingIsStable(t *testing.T) {
	var tags kmsg.Tags
	if _, ok := ReportOf(&tags); ok {
		t.Error("a heartbeat without the tag has a report")
	}
	wire.Liveness.Set(&tags, []byte(encoded))
	if got, _ := ReportOf(&tags); !reflect.DeepEqual(got, Report{DiskHang: 5 * time.Second, Silent: []Peer{{ID: 2, Epoch: 256}}}) {
		t.Errorf("got %+v", got)
	}
}

func FuzzReportOf(f *testing.F) {
	f.Add([]byte(encoded))
	f.Add([]byte(encoded[:9]))
	f.Fuzz(func(t *testing.T, value []byte) {
		var in, out kmsg.Tags
		wire.Liveness.Set(&in, value)
		report, ok := ReportOf(&in)
		report.Tag(&out)
		if again := wire.Liveness.Value(&out); ok && !bytes.Equal(again, value) || len(report.Silent) > MaxPeers {
			t.Errorf("%x was read as %+v and written as %x", value, report, again)
		}
	})
}

func FuzzPing(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte(encoded[:4]))
	f.Add([]byte(encoded[:8]))
	f.Fuzz(func(t *testing.T, value []byte) {
		var in, out kmsg.Tags
		wire.Liveness.Set(&in, value)
		if id := Sender(&in); id != -1 {
			SetSender(&out, id)
		} else if offset := FencedAt(&in); offset != 0 {
			SetFencedAt(&out, offset)
		} else {
			return
		}
		if again := wire.Liveness.Value(&out); !IsPing(&out) || !bytes.Equal(again, value) {
			t.Errorf("%x was written as %x", value, again)
		}
	})
}
