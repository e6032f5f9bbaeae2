package logreport

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

const encodedElections = "\x00\x00\x00\x03\xff\xff\xff\xff\xff\xff\xff\xff\x01" + "\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00\x01\x00\x00"

func TestElectionsKeepTheirEncoding(t *testing.T) {
	want := []Election{{LeaderEpoch: 3, From: -1, Acknowledged: true}, {LeaderEpoch: 5, From: 256}}
	var tags kmsg.Tags
	TagElections(&tags, want)
	if got := wire.Election.Value(&tags); string(got) != encodedElections || !slices.Equal(ElectionsOf(&tags), want) {
		t.Errorf("the field is %x, and decodes as %+v", got, ElectionsOf(&tags))
	}
}

func FuzzElections(f *testing.F) {
	f.Add([]byte(encodedElections))
	f.Add([]byte(encodedElections[1:]))
	f.Fuzz(func(t *testing.T, data []byte) {
		var in, out kmsg.Tags
		wire.Election.Set(&in, data)
		elections := ElectionsOf(&in)
		TagElections(&out, elections)
		if again := ElectionsOf(&out); !slices.Equal(again, elections) {
			t.Errorf("%+v became %+v", elections, again)
		}
	})
}
