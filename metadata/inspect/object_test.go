package inspect

import (
	"errors"
	"testing"
)

func TestAKindWithoutANameHasItsOwnError(t *testing.T) {
	for text, want := range map[string]string{"topic": KindTopic, "brokers": KindBroker, "brokers/one": "", "acls": ""} {
		_, err := ParseObjects(text)
		got := ""
		if missing, ok := errors.AsType[*MissingNameError](err); ok {
			got = missing.Kind
		}
		if got != want {
			t.Errorf("%s: the name of a %q is missing, want %q (%v)", text, got, want, err)
		}
	}
}
