package topiccmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func readRecords(t *testing.T, f inputFormat, in io.Reader) (all []admin.Record, _ error) {
	records, done := make(chan admin.Record), make(chan error, 1)
	go func() {
		defer close(records)
		done <- f.read(t.Context(), in, records)
	}()
	for r := range records {
		all = append(all, r)
	}
	return all, <-done
}

func TestInputAsEditorsSaveIt(t *testing.T) {
	const both = `"eur"="1" "gbp"="2" `
	for input, want := range map[string]string{
		"eur=1\n \t\ngbp=2": both,
		"eur=1\ngbp=2":      both, "\ufeffeur=1\r\ngbp=2\r\n\r\n": both, "eur=1\rgbp=2\r": both, "\ufeff\n\neur=1\n\ngbp=2\n\n": both, "\ufeff": "", "a=": `"a"="" `,
		"eur=1\r2\n": `"eur"="1\r2" `, "eur=\x01\r\x02": `"eur"="\x01\r\x02" `, "eur=1\n\ufeffgbp=2": `"eur"="1" "\ufeffgbp"="2" `,
		"\xff\xfee\x00=\x001\x00\n\x00": "UTF-16", "\xfe\xff\x00e\x00=\x001\x00\n": "UTF-16", "e\x00=\x001\x00\n\x00": "UTF-16", "eur=1\n\ngbp\n": "line 3 has no key separator",
	} {
		for _, in := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
			records, err := readRecords(t, inputFormat{separator: []byte("=")}, in)
			got := ""
			for _, r := range records {
				got += fmt.Sprintf("%q=%q ", r.Key, r.Value)
			}
			if err != nil && (want == "" || !strings.Contains(err.Error(), want)) || err == nil && got != want {
				t.Errorf("%q is %s, %v; want %s", input, got, err, want)
			}
		}
	}
}

// asSaved returns a text as editors save it, and as a slow pipe delivers it.
func asSaved(text string) []io.Reader {
	return []io.Reader{
		strings.NewReader(text), strings.NewReader("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")),
		iotest.OneByteReader(strings.NewReader("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))),
	}
}

func TestJSONInputInItsUsualForms(t *testing.T) {
	const want = `1 1798540000000 "k" "{\"id\":1.50}" [{"a" "b"}];`
	record := func(timestamp string) string {
		return `{"partition":1,"timestamp":` + timestamp + `,"key":"k","value":{"id": 1.50},"headers":{"a":"b"}}`
	}
	formatted := strings.ReplaceAll(record("1798540000000"), ",", ",\n  ")
	for input, want := range map[string]string{
		record(`"2026-12-29 10:26:40Z"`) + "\n\n" + record(`"2026-12-29T11:26:40+0100"`) + "\n": want + want,
		record(`"2026-12-29 10:26:40"`) + record(`"2026-12-29 10:26:40+00"`):                    want + want,
		"[\n" + formatted + ",\n\n" + formatted + "\n]\n[]\n" + formatted:                       want + want + want,
		"\n": "",
		`{"topic":"t","partition":1,"offset":0,"tstype":"create","ts":1798540000000,"broker":1,"headers":["a","b"],"key":"k","payload":"{\"id\":1.50}"}`: want,
		"{\"ts\":1,\"key\":7,\"payload\":\"\\u0000\xff\"}": `-1 1 "7" "\x00\xff" [];`,
	} {
		for _, in := range asSaved(input) {
			records, err := readRecords(t, inputFormat{json: true}, in)
			got := ""
			for _, r := range records {
				got += fmt.Sprintf("%d %d %q %q %q;", r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)
			}
			if err != nil || got != want {
				t.Errorf("%s is %s, %v; want %s", input, got, err, want)
			}
		}
	}
}

func TestMistakesInJSONInputAreRefused(t *testing.T) {
	for input, want := range map[string]string{
		`{"key":"a"}`: `no "value"`, `{"decodedValue":1}`: `no "value"`, `{"vaule":"a"}`: `no field "vaule"`, `{"value":"a"} x`: "not JSON", `7`: "expected an object",
		`{"value":"a","partition":-2}`: "negative", "{\"value\":\"\xe9\"}": "not UTF-8", `{"value":{"base64":"!"}}`: "base64", `{"value":1,"payload":1}`: "both",
		"{": "line 1: the input ends", "[{\"value\":1}": "the input ends", "{\"value\":1}\n\n{\"value\":1\n{\"value\":1}": "line 3: the record that begins here is not JSON",
		"[\n{\"value\":\n1},\n\n{\"value\":1,\"timestamp\":\"soon\"}]": `line 5: "timestamp" is "soon"; expected milliseconds`,
		`{"value":"a","headers":[{"name":"h"}]}`:                       `"headers" is [{"name":"h"}]; expected {"NAME"`, `{"value":"a","headers":["h"]}`: `"headers" is`,
		`{"value":"a","timestamp":1798540000}`: "write 1798540000000", `{"value":"a","truncated":true}`: "--max-record-size",
		`{"value":{"base64":"\ud800"}}`: "standard base64", `{"key":{"base64":"\ud800","a":1}}`: `no "value"`, `{"key":{"a":"\ud800"}}`: `no "value"`,
		`{"value":"\udcff"}`: "surrogate", `{"value":"\uD83Dx"}`: "surrogate", `{"key":"\ud83d\ude00\\ud800"}`: `no "value"`,
	} {
		for _, in := range asSaved(input) {
			if _, err := readRecords(t, inputFormat{json: true}, in); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", input, err, want)
			}
		}
	}
	for _, input := range []string{"\xff\xfe{\x00}\x00", "\x00{\x00}", "[\x00]\x00"} {
		if _, err := readRecords(t, inputFormat{json: true}, strings.NewReader(input)); err != cli.ErrUTF16 {
			t.Errorf("%q: got %v", input, err)
		}
	}
}

func valuesOf(t *testing.T, f inputFormat, in io.Reader) string {
	t.Helper()
	records, err := readRecords(t, f, in)
	if err != nil {
		return err.Error()
	}
	var values []string
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return strings.Join(values, "|")
}

func TestDelimiterEndsRecords(t *testing.T) {
	for _, c := range []struct{ delimiter, input, want string }{
		{";", "a;;b\n", "a||b"}, {";", "a;b;\n", "a|b"}, {"\n---\n", "a\n---\nb-\n", "a|b-"}, {"\n\n", "a\n\nb\n\n", "a|b"}, {"\x00", "a\x00b", "a|b"},
	} {
		for _, in := range asSaved(c.input) {
			if got := valuesOf(t, inputFormat{delimiter: []byte(c.delimiter)}, in); got != c.want {
				t.Errorf("%q: got %q", c, got)
			}
		}
	}
}

func TestFileIsOneRecord(t *testing.T) {
	path, content := filepath.Join(t.TempDir(), "a"), "\ufeff{\r\n}\r\n"
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	f := inputFormat{files: []string{path, "-"}}
	if got := valuesOf(t, f, strings.NewReader("\xff\xfe\n")); got != content+"|\xff\xfe\n" {
		t.Errorf("the bytes have changed to %q", got)
	}
	f.encode = func(context.Context, *admin.Record) error { return nil }
	if got := valuesOf(t, f, strings.NewReader("1\n")); got != "{\r\n}|1" {
		t.Errorf("the texts to encode are %q", got)
	}
	if got := valuesOf(t, f, strings.NewReader("\xff\xfe1\x00")); !strings.Contains(got, "--file -: the input is UTF-16") {
		t.Errorf("got %q", got)
	}
}

func TestFormattedJSONInLinesIsReportedOnce(t *testing.T) {
	for _, in := range asSaved("\n[\n  {\n  }\n]\n") {
		var warnings []string
		valuesOf(t, inputFormat{warn: func(text string) { warnings = append(warnings, text) }}, in)
		if len(warnings) != 1 || !strings.Contains(warnings[0], "line 2 is only [") {
			t.Errorf("got %q", warnings)
		}
	}
}

func TestResetTimestampsKeepsOnlyThePartitions(t *testing.T) {
	f := produceFlags{input: "json", maxMemory: "256MiB", resetTimestamps: true}
	if err := f.parse(newProduceCommand()); err != nil || f.options.KeepTimestamps || !f.options.KeepPartitions {
		t.Errorf("got %+v, %v", f.options, err)
	}
}

func FuzzRecordInput(f *testing.F) {
	f.Add([]byte("\xff\x00"), []byte("a\u2028<\n"), "\xfe", true)
	f.Add([]byte("\ufeffa=1\r"), []byte{}, "", false)
	f.Add([]byte(`[{"payload":{"a":1},"ts":1,"headers":["a",null]}] {"value":1,"headers":{"a":"b"}}`), []byte{}, ";", false)
	f.Fuzz(func(t *testing.T, key, value []byte, header string, tombstone bool) {
		want := admin.Record{Key: append([]byte{}, key...), Timestamp: time.UnixMilli(-1).UTC(), Headers: []admin.Header{{Key: header}, {Value: append([]byte{}, value...)}}}
		if !tombstone {
			want.Value = want.Headers[1].Value
		}
		line, err := json.Marshal(want)
		if got, err2 := readRecords(t, inputFormat{json: true}, strings.NewReader(string(line))); err != nil || err2 != nil || !reflect.DeepEqual(got, []admin.Record{want}) {
			t.Errorf("%s is read as %+v, %v, %v", line, got, err, err2)
		}
		for _, format := range []inputFormat{{}, {json: true}, {delimiter: []byte(header + "\n")}} {
			if records, _ := readRecords(t, format, strings.NewReader(string(key))); len(records) > len(key) {
				t.Errorf("%q has %d records", key, len(records))
			}
		}
	})
}

func TestLengthOfAJSONRecordFollowsTheMemoryLimit(t *testing.T) {
	input := strings.Repeat(`{"value":1}`+"\n", 1000) + `{"value":[` + strings.Repeat("1,\n", 10_000) + "1]}\nnull"
	for memory, want := range map[produceMemory]string{
		16 << 10: "line 1001: the record that begins here is longer",
		1 << 20:  "line 11002: null is not a record",
	} {
		_, err := readRecords(t, inputFormat{json: true, memory: memory}, strings.NewReader(input))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %d bytes: got %v, want %q", memory, err, want)
		}
	}
}

func TestLongLinesAreSplitBeforeTheInputEnds(t *testing.T) {
	long := strings.Repeat("x", crLookahead+10)
	for end, delimiter := range map[string][]byte{"\n": nil, "\r": nil, "\r\n": nil, "--": []byte("--")} {
		s, data := lineSplitter{delimiter: delimiter}, []byte(long+end+"y")
		var line []byte
		for size := crLookahead; size <= len(data) && line == nil; size++ {
			_, line, _ = s.split(data[:size], false)
		}
		if string(line) != long {
			t.Errorf("with %q, the line has %d bytes, want %d", end, len(line), len(long))
		}
	}
}

func TestLongNamesAndTimestampsAreRefusedWithoutManyCopies(t *testing.T) {
	long := strings.Repeat("\x7f", 1<<20)
	for _, text := range []string{`{"` + long + `":1}`, `{"value":1,"timestamp":"` + long + `"}`} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := parseEnvelope([]byte(text), false)
		runtime.ReadMemStats(&after)
		if size := after.TotalAlloc - before.TotalAlloc; err == nil || size > 8<<20 {
			t.Errorf("%.30q: allocated %d bytes, and got %.100v", text, size, err)
		}
	}
}
