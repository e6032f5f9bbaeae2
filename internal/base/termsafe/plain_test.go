package termsafe

import (
	"fmt"
	"strings"
	"testing"
)

// FuzzFastPath checks that the fast path for ASCII never changes the output.
func FuzzFastPath(f *testing.F) {
	f.Add("plain text\nand more of it", "1234567\x7f")
	f.Add("a split \xe2\x80", "plain text")
	f.Add("12345678", "123\x1b[2J8 \u202e")
	f.Fuzz(func(t *testing.T, first, second string) {
		var got strings.Builder
		w := NewWriter(&got)
		for _, text := range []string{first, second, "\n"} {
			fmt.Fprint(w, text)
		}
		if want := appendSafe(nil, []byte(first+second+"\n"), true); got.String() != string(want) {
			t.Errorf("%q, want %q", &got, want)
		}
	})
}
