package jaas

import (
	"maps"
	"testing"
)

func TestFormattedOptionsAreParsedUnchanged(t *testing.T) {
	options := map[string]string{"username": "größe", "password": " \\n\"';\n\r\t${user.home} // "}
	if modules, err := Parse(Format("a.B", options)); err != nil || len(modules) != 1 || !maps.Equal(modules[0].Options, options) {
		t.Errorf("got %+v, %v", modules, err)
	}
}
