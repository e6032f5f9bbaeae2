package jaas

import (
	"reflect"
	"regexp"
	"strings"
	"testing"
)

type options = map[string]string

func TestParse(t *testing.T) {
	for input, want := range map[string]options{
		`a.B required;`: {},
		`a.B OPTIONAL user_a-b.c="x y" debug=true n=12 ;`:     {"user_a-b.c": "x y", "debug": "true", "n": "12"},
		`a.B required "user_a@b"='it"s' k = "";`:              {"user_a@b": `it"s`, "k": ""},
		`a.B required k="a\"b\\c\n\101\400\q;//ü";`:           {"k": "a\"b\\c\nA 0q;//ü"},
		"a.B /* c */ required // k=1\n k=2 / j=3\r\n k=last;": {"k": "last"},
		`a.B required k="${unexpanded}";`:                     {"k": "${unexpanded}"},
	} {
		got, err := Parse(input)
		if err != nil || !reflect.DeepEqual(got, []Module{{"a.B", want}}) {
			t.Errorf("%s: got %q, %v", input, got, err)
		}
	}
}

func TestParseFile(t *testing.T) {
	got, err := ParseFile(`
		// for all listeners
		KafkaServer { a.B required k="${dir}${/}x ${{self}} ${open"; c.D sufficient; };
		inner.KafkaServer {};`, options{"dir": "/etc"})
	want := map[string][]Module{
		"KafkaServer":       {{"a.B", options{"k": "/etc/x ${{self}} ${open"}}, {"c.D", options{}}},
		"inner.KafkaServer": nil,
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestErrorsGiveThePositionButNoText(t *testing.T) {
	for input, want := range map[string]string{
		`S { a S3cret; };`:                      "line 1, column 7: expected required",
		"S { a required\n p=\"S3cret\n\"; };":   "line 2, column 4: the quote is not closed",
		`S { a required p=S3cret!x; };`:         "column 24: expected an option or ';'",
		`S { a required p="x"S3cret; };`:        "expected '='",
		`S { a required p=/S3cret; };`:          "expected the option's value",
		`S { a required p="S3cret" };`:          "expected an option or ';'",
		`S { a required p="${S3cret}"; };`:      "system property that is not set",
		`S { a required p="S3cret"; }`:          "expected ';' after the section",
		`S { a required p="S3cret";`:            "expected the class",
		`S {}; S {};`:                           "same name",
		`S {}; /* S3cret`:                       "comment is not closed",
		`# S3cret`:                              "expected a section name",
		`a.Module required password="S3cret"; `: "expected '{'",
	} {
		_, err := ParseFile(input, nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "S3cret") {
			t.Errorf("%s: got %v, want %s", input, err, want)
		}
	}
}

// FuzzParse checks that errors are fixed phrases, and that any value survives quoting.
func FuzzParse(f *testing.F) {
	f.Add(`KafkaServer { a.B required k="v\101${p}" /* c */ j=w; }; // end`)
	f.Add(`a.B required k='v\`)
	phrase := regexp.MustCompile(`^line \d+, column \d+: (expected|the|an earlier) [ -~]+$`)
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	f.Fuzz(func(t *testing.T, input string) {
		_, inline := Parse(input)
		_, file := ParseFile(input, options{"p": "${p}"})
		for _, err := range []error{inline, file} {
			if err != nil && !phrase.MatchString(err.Error()) {
				t.Errorf("unexpected error %q", err)
			}
		}
		modules, err := Parse(`a required k="` + quote.Replace(input) + `";`)
		if err != nil || len(modules) != 1 || modules[0].Options["k"] != input {
			t.Errorf("quoted: got %q, %v", modules, err)
		}
	})
}
