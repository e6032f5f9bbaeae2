package metadata

import (
	"testing"

	"github.com/klamm/klamm/protocol"
)

const storedOrigin = "AQAAAAAAAAAAAAAAAAAAAA AgAAAAAAAAAAAAAAAAAAAA 9999999997999-1000-1.atomic done 3000"

func TestStoredOriginIsRead(t *testing.T) {
	want := Origin{protocol.UUID{1}, protocol.UUID{2}, "9999999997999-1000-1.atomic", RestoreDone, 3000}
	if got, err := ParseOrigin(storedOrigin); got != want {
		t.Errorf("got %+v: %v", got, err)
	}
}

func FuzzOrigin(f *testing.F) {
	f.Add(storedOrigin)
	f.Add("x y z loading 0")
	f.Fuzz(func(t *testing.T, text string) {
		if o, err := ParseOrigin(text); err == nil && o.String() != text || err != nil && o != (Origin{}) {
			t.Errorf("%q is read as %+v: %v", text, o, err)
		}
	})
}
