package textfile

import (
	"strings"
	"testing"
)

func TestFilesAreReadAsPeopleSaveThem(t *testing.T) {
	for _, saved := range []string{
		"ä\nb\n", "\ufeffä\r\nb\r\n", "ä\rb\r", "\ufeffä\n\ufeffb\n",
		"\xff\xfe\xe4\x00\r\x00\n\x00b\x00\n\x00", "\xfe\xff\x00\xe4\x00\n\x00b\x00\n",
	} {
		if got, err := Read(strings.NewReader(saved), 12); got != "ä\nb\n" || err != nil {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
	for saved, want := range map[string]string{"a\x00b\x00": "UTF-16 without", "\xe4\n": "neither UTF-8", "1234567890123": "more than 12 bytes"} {
		if _, err := Read(strings.NewReader(saved), 12); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", saved, err, want)
		}
	}
}

func TestErrorsOfJSONNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		" \n":                         "is empty",
		"{\n\"ids\":[1,]}":            "line 2 is not valid JSON",
		"{\n\n\"ids\":[\"1\"]}":       "has a JSON string where a whole number",
		"[]":                          "line 1: the file has a JSON array where an object is expected",
		`{"ids":[1`:                   "cut off",
		`{"id":1}`:                    `unknown field "id"`,
		"{}\n\n{}":                    "line 3: more text",
		"{\"ids\":[1],\n\"IDs\":[2]}": `line 2: an object has the key "ids" twice`,
	} {
		_, err := DecodeJSON[struct{ IDs []int32 }](text, true)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestOnlyKeysOfOneObjectAreRepeated(t *testing.T) {
	for text, repeated := range map[string]bool{
		`{"a":[{"a":"a"},{"a":1e999}],"b":{"a":{}},"A":1}`: false,
		`{"a":[{"b":1},{"b":1,"c":[],"b":2}]}`:             true,
	} {
		if _, err := DecodeJSON[struct{}](text, false); (err != nil) != repeated {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
