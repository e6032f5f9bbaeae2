package termsafe

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestLine(t *testing.T) {
	for text, want := range map[string]string{
		`plain "é" \ 世界`:         `plain "é" \ 世界`,
		"a\nb\r\t\x1b[2J\x7f":    `a\u000ab\u000d\u0009\u001b[2J\u007f`,
		"\u009b\x9b\u202e\u2028": `\u009b\ufffd\u202e\u2028`,
	} {
		if got := Line(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzWriter(f *testing.F) {
	f.Add("é\t世\u009b😀\x1b\xe4\n")
	f.Fuzz(func(t *testing.T, text string) {
		text += "\n"
		var whole, pieces strings.Builder
		_, _ = NewWriter(&whole).Write([]byte(text))
		w := NewWriter(&pieces)
		for i := range len(text) {
			_, _ = w.Write([]byte{text[i]})
		}
		got := whole.String()
		control := func(c rune) bool { return unicode.IsControl(c) && c != '\n' && c != '\t' }
		if got != pieces.String() || !utf8.ValidString(got) || strings.ContainsFunc(got, control) || strings.Count(got, "\n") != strings.Count(text, "\n") {
			t.Fatalf("%q became %q, and byte by byte %q", text, got, pieces.String())
		}
	})
}
