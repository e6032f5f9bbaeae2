package liveness

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

func TestWritesAreSentInTheFormThatTheSenderReads(t *testing.T) {
	earlier := &kmsg.ApiVersionsRequest{ClientSoftwareVersion: "1"}
	slow := Writes{Longest: 500 * time.Millisecond, Waited: 4 * time.Second}
	for name, tt := range map[string]struct {
		ping       *kmsg.ApiVersionsRequest
		sent, read Writes
		value      []byte
	}{
		"a slow disk":                       {NewPing(1), slow, slow, []byte{0, 0, 0, 0x01, 0xf4, 0, 0, 0x0f, 0xa0}},
		"a fast disk":                       {NewPing(1), Writes{}, Writes{}, make([]byte, 9)},
		"a slow disk to an earlier release": {earlier, slow, Writes{time.Minute, time.Minute}, []byte{1}},
		"a fast disk to an earlier release": {earlier, Writes{time.Second, time.Second}, Writes{}, nil},
	} {
		var tags kmsg.Tags
		MarkPing(&tags)
		SetStatus(&tags, tt.ping, tt.sent)
		if value := wire.Liveness.Value(&tags); !bytes.Equal(value, tt.value) || WritesOf(&tags) != tt.read || FencedAt(&tags) != 0 || !IsPing(&tags) {
			t.Errorf("%s: the value is %x, and is read as %+v", name, value, WritesOf(&tags))
		}
	}
}

func TestPingKeepsTheFormsThatEarlierReleasesRead(t *testing.T) {
	if value := wire.Liveness.Value(&NewPing(7).UnknownTags); !bytes.Equal(value, []byte{0, 0, 0, 7}) {
		t.Errorf("the sender is %x", value)
	}
	var tags kmsg.Tags
	if SetFencedAt(&tags, 1<<40+1); WritesOf(&tags) != (Writes{}) {
		t.Errorf("an offset is read as %+v", WritesOf(&tags))
	}
}
