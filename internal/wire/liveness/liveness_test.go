package liveness

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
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

func TestUnreachedPeerHasAnEpochThatNoBrokerHas(t *testing.T) {
	var tags kmsg.Tags
	Report{Unreached: []Peer{{ID: 2, Epoch: 256}}}.Tag(&tags)
	if got := string(wire.Liveness.Value(&tags)); got != "\x00\x00\x00\x00"+"\x00\x00\x00\x02\xff\xff\xff\xff\xff\xff\xfe\xff" {
		t.Errorf("got %x", got)
	}
}

func TestVerdictEncodingIsStable(t *testing.T) {
	var tags kmsg.Tags
	wire.Liveness.Set(&tags, []byte(`{"evicted":[2],"cause":"c","replaced":true,"later":1}`))
	if got := VerdictOf(&tags); !reflect.DeepEqual(got, Verdict{Evictions: Evictions{Evicted: []protocol.NodeID{2}}, Cause: "c", IsReplaced: true}) {
		t.Errorf("got %+v", got)
	}
}

func FuzzReportOf(f *testing.F) {
	f.Add([]byte(encoded))
	f.Add([]byte(encoded[:9]))
	f.Fuzz(func(t *testing.T, value []byte) {
		var in, out kmsg.Tags
		wire.Liveness.Set(&in, value)
		report, _ := ReportOf(&in)
		report.Tag(&out)
		if again, ok := ReportOf(&out); !ok || !reflect.DeepEqual(again, report) {
			t.Errorf("%x was read as %+v, and after a round trip as %+v", value, report, again)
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
