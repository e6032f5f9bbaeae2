package main

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klamm/klamm/admin"
)

func readRecords(t *testing.T, f lineFormat, in io.Reader) (all []admin.Record, _ error) {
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
			records, err := readRecords(t, lineFormat{separator: []byte("=")}, in)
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

func TestMistakesInJSONInputAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		`{"key":"a"}`: `no "value"`, `{"vaule":"a"}`: "vaule", `{"value":{"id":1}}`: "as a string", `{"value":7}`: "as a string", `{"value":"a"} {"value":"b"}`: "text follows",
		`{"value":"a","partition":-2}`: "negative", "{\"value\":\"\xe9\"}": "not UTF-8", `{"value":{"base64":"!"}}`: "base64", "{": "one object on each line",
		`{"value":"a","headers":[{"name":"h"}]}`: "name", `{"value":"a","timestamp":1}`: "line 1",
		`{"value":"\udcff"}`: "surrogate", `{"value":"\uD83Dx"}`: "surrogate", `{"key":"\ud83d\ude00\\ud800"}`: `no "value"`,
	} {
		if _, err := readRecords(t, lineFormat{json: true}, strings.NewReader(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestReplacedTimestampsAreReported(t *testing.T) {
	for value, want := range map[string]bool{"CreateTime": false, "LogAppendTime": true} {
		var out strings.Builder
		if warnOfAppendTime(&out, []admin.ConfigEntry{{Name: "message.timestamp.type", Value: &value}}); (out.Len() > 0) != want {
			t.Errorf("%s: got %q", value, &out)
		}
	}
}

func FuzzRecordInput(f *testing.F) {
	f.Add([]byte("\xff\x00"), []byte("a\u2028<\n"), "\xfe", true)
	f.Add([]byte("\ufeffa=1\r"), []byte{}, "", false)
	f.Fuzz(func(t *testing.T, key, value []byte, header string, tombstone bool) {
		want := admin.Record{Key: append([]byte{}, key...), Timestamp: time.UnixMilli(-1).UTC(), Headers: []admin.Header{{Key: header}, {Value: append([]byte{}, value...)}}}
		if !tombstone {
			want.Value = want.Headers[1].Value
		}
		line, err := json.Marshal(want)
		if got, err2 := readRecords(t, lineFormat{json: true}, strings.NewReader(string(line))); err != nil || err2 != nil || !reflect.DeepEqual(got, []admin.Record{want}) {
			t.Errorf("%s is read as %+v, %v, %v", line, got, err, err2)
		}
		if records, _ := readRecords(t, lineFormat{}, strings.NewReader(string(key))); len(records) > len(key) {
			t.Errorf("%q has %d lines", key, len(records))
		}
	})
}
