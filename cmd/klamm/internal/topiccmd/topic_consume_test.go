package topiccmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
)

func TestUndecodedRecordIsReportedBeforeFilters(t *testing.T) {
	var out strings.Builder
	d := &warningDecoder{Decoder: new(decode.Decoder), out: &out}
	for range 2 {
		err := d.Decode(t.Context(), &admin.Record{Topic: "__consumer_offsets", Key: []byte("x")})
		if err != nil || strings.Count(out.String(), "undecoded") != 1 || strings.Contains(out.String(), "filtered") {
			t.Fatalf("got %q, %v; want one warning", &out, err)
		}
	}
}
