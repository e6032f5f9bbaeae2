package config

import (
	"strings"
	"testing"
)

func TestAnErrorDoesNotOfferTheEmptyWord(t *testing.T) {
	words := oneOf{"", "auto", "path"}
	if err := words.check("key", Value{}); err != nil {
		t.Errorf("the empty word is refused: %v", err)
	}
	if err := words.check("key", Value{Text: "x"}); err == nil || !strings.HasSuffix(err.Error(), "one of: auto, path") {
		t.Errorf("got the error %v, want one that lists auto and path", err)
	}
	if got, want := words.String(), "one of auto, path"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
