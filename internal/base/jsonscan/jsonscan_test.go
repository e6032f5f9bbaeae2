package jsonscan

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"unicode/utf8"
)

func FuzzScanAgreesWithTheStandardLibrary(f *testing.F) {
	f.Add([]byte(`{"a" : [1, {"b":"]\"\\"}], "\u0061":null,"":{} }`))
	f.Add([]byte(`[ 1e3,"a,b" ,[[]],true]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		text = bytes.TrimSpace(text)
		var compact bytes.Buffer
		if got := Compact(string(text)); json.Compact(&compact, text) == nil && !bytes.Equal(got, compact.Bytes()) {
			t.Errorf("got %s, want %s", got, &compact)
		}
		var array []json.RawMessage
		same := func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }
		got := slices.Collect(Elements(text))
		if json.Unmarshal(text, &array) == nil && !slices.EqualFunc(got, array, same) {
			t.Errorf("got the elements %q, want %q", got, array)
		}
		var object map[string]json.RawMessage
		if !utf8.Valid(text) || json.Unmarshal(text, &object) != nil {
			return
		}
		for name, want := range object {
			if got := Member(text, name); !same(got, want) {
				t.Errorf("member %q is %s, want %s", name, got, want)
			}
		}
	})
}
