package jsontree

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCommentsBareWordsAndRawBytesAreKept(t *testing.T) {
	v, err := Parse("{/* a */ \"b\": NaN, // c\n \"a\": \"\xff\\n\"}", 3)
	if err != nil || v.Items[0].Source != "NaN" || v.MemberText("a") != "\xff\n" {
		t.Errorf("got %+v, %v", v, err)
	}
}

func TestLimitsAndMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"[" + strings.Repeat("0,", 20_000) + "0]": "more than 20000 values", strings.Repeat("[", 20_000): "levels deep",
		`"\ud800"`: "surrogate", `{"a" 1}`: "a colon at byte 6", `[1,]`: "a value", `1 2`: "the end", `"a`: "closing quote", `"\`: "an escape",
	} {
		if _, err := Parse(text, 20_000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: got %v, want %q", text, err, want)
		}
	}
}

// plain returns a value as encoding/json reads it.
func plain(v *Value) any {
	items, members := []any{}, map[string]any{}
	for _, item := range v.Items {
		items = append(items, plain(item))
		members[item.Name] = items[len(items)-1]
	}
	return []any{nil, v.Source == "true", json.Number(v.Source), v.Text, items, members}[v.Kind]
}

func FuzzParseAgreesWithTheStandardLibrary(f *testing.F) {
	f.Add(`{"a": [1.50, true, null, "\ud83d\ude00\/\u00e9"], "a": {}, "": []}`)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := Parse(text, len(text))
		if !json.Valid([]byte(text)) || !utf8.ValidString(text) || errors.Is(err, ErrSurrogate) {
			return
		}
		var want any
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		if err := errors.Join(err, decoder.Decode(&want)); err != nil || !reflect.DeepEqual(plain(v), want) {
			t.Errorf("%q is read as %+v, %v", text, v, err)
		}
	})
}
