package cli

import (
	"strings"
	"testing"
)

func TestNamesAndPatterns(t *testing.T) {
	for text, want := range map[string]string{"orders": "orders", "topics/orders": "orders", "/topics/orders": "orders", "orders-0": "orders-0", "orders/0": "orders/0"} {
		if got := WholeTopic(text); got != want {
			t.Errorf("%s is the topic %s, want %s", text, got, want)
		}
	}
	for pattern, want := range map[string]bool{"a.b/c": true, "a*": true, "groups/a?b*": true, "*/c": true, "a": false, "a.b/c?": false, "[a]*": false, "...*": false} {
		if got := NameFilter("group", []string{pattern})("a.b/c"); got != want {
			t.Errorf("%s matches: %v, want %v", pattern, got, want)
		}
	}
}

func FuzzArguments(f *testing.F) {
	f.Add("orders/0,3")
	f.Add("\\*\xff(")
	f.Fuzz(func(t *testing.T, text string) {
		if !NameFilter("group", []string{text})(strings.ToValidUTF8(text, "?")) {
			t.Errorf("%q does not match itself", text)
		}
	})
}
