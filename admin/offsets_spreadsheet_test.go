package admin

import (
	"encoding/csv"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func savedFor(topic string, groups ...string) *SavedOffsets {
	saved := &SavedOffsets{Version: 1}
	for _, id := range groups {
		saved.Groups = append(saved.Groups, SavedGroup{ID: id, Partitions: []SavedOffset{{Topic: topic, Offset: 7}}})
	}
	return saved
}

func TestNamesStayTextInASpreadsheetAndBothFormsReadBackExactly(t *testing.T) {
	saved := savedFor("-t", "\ufeffx", "a\nb", "=1+1", "'=1+1", "''x", "'", "+1", "-1", "@A1", "\t=1", " =1", "a;=1", `a,"b"`, "escaped group", "plain")
	var escaped, exact strings.Builder
	names, err := saved.WriteSpreadsheet(&escaped, SpreadsheetOptions{WithGroups: true})
	if err != nil || saved.WriteCSV(&exact) != nil || !slices.Equal(names, []string{"\t=1", " =1", "+1", "-1", "-t", "=1+1", "@A1"}) {
		t.Fatalf("escaped %q: %v", names, err)
	}
	rows, err := csv.NewReader(strings.NewReader(escaped.String())).ReadAll()
	if err != nil || slices.ContainsFunc(slices.Concat(rows...), isFormula) || !strings.Contains(escaped.String(), `"a;=1"`) {
		t.Errorf("%v:\n%s", err, &escaped)
	}
	header, body, _ := strings.Cut(escaped.String(), "\n")
	for _, text := range []string{escaped.String(), body + header, exact.String()} {
		if got, err := ReadOffsets(strings.NewReader(text)); err != nil || !reflect.DeepEqual(got, saved) {
			t.Errorf("%s\nreads as %+v: %v", text, got, err)
		}
	}
}

func TestFileWithoutFormulasIsKafkas(t *testing.T) {
	var text strings.Builder
	names, err := savedFor("t", "billing", "'=x").WriteSpreadsheet(&text, SpreadsheetOptions{WithGroups: true})
	if err != nil || len(names) > 0 || text.String() != "billing,t,0,7\n'=x,t,0,7\n" {
		t.Errorf("escaped %q in %q: %v", names, &text, err)
	}
}

func FuzzGroupNameReadsBackExactly(f *testing.F) {
	for _, name := range []string{"a\rb", "a\r\nb", "\r", "a\x00b", "\x00=1", "a\n\ufeffb", "a;b\nc", "{}", `"`, "\xff\xfe"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if name == "" {
			return
		}
		saved := savedFor("t", name, name+"2")
		var escaped, exact, asJSON strings.Builder
		_, err := saved.WriteSpreadsheet(&escaped, SpreadsheetOptions{WithGroups: true})
		if err := errors.Join(err, saved.WriteCSV(&exact)); err != nil {
			t.Fatal(err)
		}
		texts := []string{escaped.String(), exact.String()}
		if err := saved.WriteJSON(&asJSON); err == nil {
			texts = append(texts, asJSON.String())
		} else if utf8.ValidString(name) {
			t.Error(err)
		}
		for _, text := range texts {
			if got, err := ReadOffsets(strings.NewReader(text)); err != nil || !reflect.DeepEqual(got, saved) {
				t.Errorf("%q reads as %+v: %v", text, got, err)
			}
		}
	})
}
