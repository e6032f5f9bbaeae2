package decode

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/avro"
)

func logical(kind, name, more string) string {
	return `{"type":"` + kind + `","name":"F","logicalType":"` + name + `"` + more + `}`
}

func recordOf(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

var (
	price  = logical("bytes", "decimal", `,"precision":6,"scale":2`)
	events = `[` + recordOf("shop.Created", `{"name":"id","type":"int"}`) + `,` + recordOf("shop.Cancelled", `{"name":"id","type":"int"}`) + `]`
	// avroCases convert in both directions.
	avroCases = []struct{ schema, data, json string }{
		{price, "\x04\x07\xcf", `19.99`},
		{price, "\x02\x80", `-1.28`},
		{price, "\x04\x00\x80", `1.28`},
		{price, "\x02\x00", `0.00`},
		{events, "\x02\x02", `{"shop.Cancelled":{"id":1}}`},
		{`[{"type":"enum","name":"A","symbols":["X"]},{"type":"enum","name":"B","symbols":["Y","X"]}]`, "\x02\x02", `{"B":"X"}`},
		{logical("fixed", "decimal", `,"size":4,"precision":9,"scale":4`), "\xff\xff\xff\xfb", `-0.0005`},
		{logical("bytes", "decimal", `,"precision":38`), "\x12\x01\x00\x00\x00\x00\x00\x00\x00\x01", `18446744073709551617`},
		{logical("bytes", "big-decimal", ""), "\x08\x04\x07\xcf\x04", `19.99`},
		{logical("int", "date", ""), "\x01", `"1969-12-31"`},
		{logical("int", "date", ""), "\xfe\xff\xff\xff\x0f", `2147483647`},
		{logical("int", "time-millis", ""), "\xd2\x0f", `"00:00:01.001"`},
		{logical("int", "time-millis", ""), "\x01", `-1`},
		{logical("long", "time-micros", ""), "\x02", `"00:00:00.000001"`},
		{logical("long", "timestamp-millis", ""), "\x01", `"1969-12-31T23:59:59.999Z"`},
		{logical("long", "timestamp-millis", ""), "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", `9223372036854775807`},
		{logical("long", "timestamp-micros", ""), "\x02", `"1970-01-01T00:00:00.000001Z"`},
		{logical("long", "timestamp-nanos", ""), "\x02", `"1970-01-01T00:00:00.000000001Z"`},
		{logical("long", "local-timestamp-millis", ""), "\x02", `"1970-01-01T00:00:00.001"`},
		{logical("fixed", "uuid", `,"size":16`), "0123456789abcdef", `"30313233-3435-3637-3839-616263646566"`},
		{logical("fixed", "duration", `,"size":12`), "\x01\x00\x00\x00\x02\x00\x00\x00\x03\x00\x00\x00", `{"months":1,"days":2,"milliseconds":3}`},
		{logical("string", "date", ""), "\x02a", `"a"`},
		{`"bytes"`, "\x06a\n\xff", `"a\n\u00ff"`},
		{`{"type":"map","values":{"type":"array","items":"boolean"}}`, "\x02\x02k\x04\x01\x00\x00\x00", `{"k":[true,false]}`},
		{`["float","double"]`, "\x02\x18\x2d\x44\x54\xfb\x21\x09\x40", `3.141592653589793`},
		{`"float"`, "\x80\x96\x98\x49", `1250000`},
		{`["null","float"]`, "\x02\x00\x00\x80\xff", `"-Infinity"`},
		{`[` + price + `,"string"]`, "\x02\x0812.5", `"12.5"`},
		{`[` + recordOf("A", `{"name":"a","type":"int"},{"name":"b","type":"int","default":0}`) + `,` + recordOf("B", `{"name":"a","type":"int"}`) + `]`, "\x02\x02", `{"a":1}`},
		{recordOf("L", `{"name":"next","type":["null","L"]}`), "\x02\x00", `{"next":{"next":null}}`},
		// Registries accept all of these.
		{recordOf("db-server.inventory.Value", `{"name":"größe","type":{"type":"enum","name":"1 x","symbols":["X-L"]}},{"name":"a b","type":"db-server.inventory.1 x"}`), "\x00\x00", `{"größe":"X-L","a b":"X-L"}`},
		{recordOf("R", `{"name":"a","type":"string","default":null}, /* why */ {"name":"b","type":["null","int"],"default":NaN}`), "\x00\x00", `{"a":"","b":null}`},
	}
)

func encodeAvro(t *testing.T, schema, text string) (string, error) {
	t.Helper()
	s, err := compileAvro(schema, nil)
	if err != nil {
		t.Fatalf("%s: %v", schema, err)
	}
	encode, _ := s.encoder("")
	data, err := encode(nil, []byte(text), DefaultEncodingMemory)
	return string(data), err
}

func TestAvroReadsAsNumbersAndTimesAndIsWrittenBack(t *testing.T) {
	for _, c := range avroCases {
		if got, err := encodeAvro(t, c.schema, c.json); err != nil || got != c.data {
			t.Errorf("%s of %s is encoded as %q, %v; want %q", c.json, c.schema, got, err, c.data)
		}
		s, _ := compileAvro(c.schema, nil)
		if got, err := s.decode(frame{payload: []byte(c.data)}); err != nil || string(got) != c.json {
			t.Errorf("%q of %s is decoded as %s, %v; want %s", c.data, c.schema, got, err, c.json)
		}
	}
}

func TestAvroTakesOtherFormsOfAValue(t *testing.T) {
	for _, c := range []struct{ schema, json, data string }{
		{price, `"19.990"`, "\x04\x07\xcf"},
		{price, `1e1`, "\x04\x03\xe8"},
		{price, `"\u0007\u00cf"`, "\x04\x07\xcf"},
		{logical("long", "timestamp-millis", ""), `"1970-01-01 01:00:00.001+01:00"`, "\x02"},
		{logical("long", "timestamp-millis", ""), `1`, "\x02"},
		{`["null","string"]`, `{"string":"a"}`, "\x02\x02a"},
		{`"string"`, `4711`, "\x084711"},
		{`["null","string"]`, `eur`, "\x02\x06eur"},
		{recordOf("R", `{"name":"a","type":["null","int"]},{"name":"b","type":`+price+`,"default":"1"}`), `{}`, "\x00\x021"},
	} {
		if got, err := encodeAvro(t, c.schema, c.json); err != nil || got != c.data {
			t.Errorf("%s of %s is encoded as %q, %v; want %q", c.json, c.schema, got, err, c.data)
		}
	}
}

func TestAvroMistakesNameTheFieldAndItsForm(t *testing.T) {
	line := recordOf("Line", `{"name":"price","type":`+price+`},{"name":"on","type":["null",`+logical("int", "date", "")+`]}`)
	order := recordOf("Order", `{"name":"lines","type":["null",{"type":"array","items":`+line+`}]}`)
	for text, want := range map[string]string{
		`{"lines":[{"price":19.999}]}`:                        "lines[0].price is 19.999; expected a number of at most 6 digits, 2 of them after the point",
		`{"lines":[{"price":10000}]}`:                         "at most 6 digits",
		`{"lines":[{"price":"19,99"}]}`:                       "at most 6 digits",
		`{"lines":[{"price":1},{}]}`:                          "lines[1].price is missing",
		`{"lines":[{"price":1,"on":"2026-01-31T12:00:00Z"}]}`: `expected null, or a date such as "2026-01-31"`,
		`{"line":[]}`:                                         "the field line is not one of Order, which has lines",
		`[]`:                                                  "it is []; expected an object with the fields of Order",
		`{`:                                                   "not JSON",
	} {
		if _, err := encodeAvro(t, order, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if _, err := encodeAvro(t, recordOf("R", `{"name":"r","type":"R","default":{}}`), `{}`); err != errAvroDepth {
		t.Errorf("a default that contains itself gives %v", err)
	}
}

func TestAvroRefusesWhatWouldBecomeAnotherValue(t *testing.T) {
	for _, c := range []struct{ schema, json, want string }{
		{price, `"19.99\r"`, "at most 6 digits"},
		{price, `"5\n"`, "at most 6 digits"},
		{price, `"\t5"`, "at most 6 digits"},
		{price, `"5\u0000"`, "at most 6 digits"},
		{price, `""`, "at most 6 digits"},
		{price, `"\u0007abc"`, "at most 6 digits"},
		{`["null",` + logical("long", "timestamp-millis", "") + `]`, `1798541571`, "is in 1970; write 1798541571000"},
		{logical("long", "timestamp-micros", ""), `1798541571000`, "is in 1970; write 1798541571000000"},
		{events, `{"id":1}`, "fits both shop.Created and shop.Cancelled"},
	} {
		if got, err := encodeAvro(t, c.schema, c.json); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s of %s: got %q, %v; want %q", c.json, c.schema, got, err, c.want)
		}
	}
}

// What is decoded is JSON, and another library reads what is encoded from it.
func FuzzAvro(f *testing.F) {
	for _, c := range avroCases {
		f.Add(c.schema, []byte(c.data))
		f.Add(c.schema, []byte(c.json))
	}
	f.Fuzz(func(t *testing.T, schema string, data []byte) {
		s, err := compileAvro(schema, nil)
		if err != nil {
			return
		}
		encode, _ := s.encoder("")
		if text, err := s.decode(frame{payload: data}); err == nil {
			if data = text; !json.Valid(text) {
				t.Fatalf("%q is not JSON", text)
			}
		}
		encoded, err := encode(nil, data, DefaultEncodingMemory)
		if err != nil {
			return
		}
		text, err := s.decode(frame{payload: encoded})
		if err != nil {
			t.Fatalf("%s is encoded as %q, which gives %v", data, encoded, err)
		}
		// The other library has limits of its own, and checks logical types.
		if other, err := avro.Parse(schema); err == nil && len(text) < 1000 && !strings.Contains(schema, "logicalType") {
			var value any
			if rest, err := other.Decode(bytes.Clone(encoded), &value); err != nil || len(rest) > 0 {
				t.Errorf("%s is encoded as %q, which leaves %q, %v", data, encoded, rest, err)
			}
		}
	})
}
