package console

import (
	"html"
	"net/url"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestJSONHasColours(t *testing.T) {
	want := `{<i class="field">"a\":"</i>:[<i class="literal">1.5</i>,<i class="string">"<b>"</i>,<i class="string">"cut\</i>`
	if got := markupOf(t, coloured(`{"a\":":[1.5,"<b>","cut\`)); html.UnescapeString(got) != want || strings.Contains(got, "<b>") {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzColoursKeepTheText(f *testing.F) {
	f.Add(`{"a" : [tru"e, "<i>\"", -1e3], "`)
	f.Fuzz(func(t *testing.T, text string) {
		if got, want := anyTag.ReplaceAllString(markupOf(t, coloured(text)), ""), markupOf(t, group(text)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestRecordUnfoldsWithinLimits(t *testing.T) {
	row := func(value string) string {
		r := admin.Record{Value: []byte(value), Headers: []admin.Header{{Key: "trace", Value: []byte("7")}}}
		return markupOf(t, group(recordCells(query{url.Values{}}, r)...))
	}
	folded, rest, _ := strings.Cut(row(`{"id":1}`), "</summary>")
	if !strings.Contains(wordsOf(folded), `{"id":1} 1 header`) || !strings.Contains(wordsOf(rest), `Value { "id": 1 } Headers trace : 7`) {
		t.Errorf("the row has %s, and unfolds to %s", folded, rest)
	}
	for _, value := range []string{strings.Repeat("[", 1000) + strings.Repeat("]", 1000), "[" + strings.Repeat("1,", 100_000) + "1]"} {
		if page := row(value); len(page) > 8*maxUnfoldedBytes || !strings.Contains(page, "shortened from") {
			t.Errorf("a value of %d bytes gives a row of %d: %.300s", len(value), len(page), page)
		}
	}
}
