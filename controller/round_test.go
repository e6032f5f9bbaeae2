package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestDecisionsAreBounded(t *testing.T) {
	for _, tt := range []struct {
		length, count int
		want          protocol.Error
	}{
		{32767, 1, protocol.None},
		{32768, 1, protocol.ErrInvalidRequest},
		{32767, 2000, protocol.ErrPolicyViolation},
	} {
		records := slices.Repeat([]record.Record{&record.Config{ResourceName: strings.Repeat("x", tt.length)}}, tt.count)
		if _, _, err := new(round).measure(&op{atomic: true}, feature.Latest, records); protocol.CodeOf(err) != tt.want {
			t.Errorf("%d records with a string of %d bytes: got %v, want %v", tt.count, tt.length, err, tt.want)
		}
	}
}
