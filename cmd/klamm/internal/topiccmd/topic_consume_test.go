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

func TestFilterAndWhereSuggestEachOther(t *testing.T) {
	for want, f := range map[string]*consumeFlags{
		"write value.status":                          {conditions: []string{"status == PAID"}},
		"or text, pass --filter 'header:source=web'":  {conditions: []string{"header.source == web"}},
		"pass --where 'value.status == PAID'":         {filters: []string{"status == PAID"}},
		"a header, pass --filter 'header:source=web'": {filters: []string{"header.source == web"}},
	} {
		var out strings.Builder
		cmd := newConsumeCommand()
		cmd.SetErr(&out)
		if err := f.parseFilters(cmd); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}
