package decode

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/klamm/klamm/admin"
)

func numbered(format string, count int) string {
	var text strings.Builder
	for i := 1; i <= count; i++ {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func wireField(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

func TestWhatWouldExhaustMemoryStaysUndecodedWithTheReason(t *testing.T) {
	const proto3, withAny = `syntax = "proto3"; `, `syntax = "proto3"; import "google/protobuf/any.proto"; message E { google.protobuf.Any a = 1; } `
	lines := "message Order { repeated Line lines = 1; } message Line {" + numbered("string f%[1]d = %[1]d;", 60) + "}"
	emptyLines, nested, doubled := strings.Repeat("\x0a\x00", 400_000), "", `"null"`
	for range 200 {
		nested = wireField(1, wireField(1, "/E")+wireField(2, nested))
	}
	for i := range 30 {
		second := fmt.Sprintf(`"R%d"`, i-1)
		if i == 0 {
			second = doubled
		}
		doubled = recordOf(fmt.Sprint("R", i), `{"name":"a","type":`+doubled+`},{"name":"b","type":`+second+`}`)
	}
	long := strings.Repeat("n", 100_000)
	nulls := string(binary.AppendVarint(nil, 20_000)) + strings.Repeat("\x80\x40\x00", 20_000) + "\x00"
	for name, c := range map[string]struct{ kind, schema, data, want string }{
		"default values":           {"PROTOBUF", proto3 + lines, "\x00" + emptyLines, "more than 32 MiB"},
		"nested Any":               {"PROTOBUF", withAny, "\x00" + nested, "100 levels deep"},
		"Any in two parts":         {"PROTOBUF", withAny + lines, "\x00" + wireField(1, wireField(2, emptyLines)) + wireField(1, wireField(1, "/Order")), "more than 32 MiB"},
		"long enum symbols":        {"PROTOBUF", proto3 + "message M { repeated E e = 1; } enum E { Z = 0; " + long + " = 1; }", "\x00" + wireField(1, strings.Repeat("\x01", 10_000)), "more than 32 MiB"},
		"alternating fields":       {"PROTOBUF", proto3 + "message M { bool a = 1; bool b = 2; }", "\x00" + filled("\x08\x01\x10\x01"), "48 MiB of memory"},
		"own well-known type":      {"PROTOBUF", proto3 + "package google.protobuf; message Timestamp {}", "\x00", "cannot use the schema"},
		"nested types":             {"PROTOBUF", strings.Repeat("message M{", 100_000) + strings.Repeat("}", 100_000), "\x00", "100 levels deep"},
		"many types":               {"PROTOBUF", numbered("message M%d{}", 100_000), "\x00", "48 MiB of memory"},
		"long package":             {"PROTOBUF", numbered("message M%d{}", 10_000) + "package " + long + ";", "\x00", "48 MiB of memory"},
		"long name in descriptor":  {"PROTOBUF", base64.StdEncoding.EncodeToString([]byte(wireField(2, long) + strings.Repeat(wireField(4, ""), 10_000))), "\x00", "48 MiB of memory"},
		"arrays of nulls":          {"AVRO", `{"type":"array","items":{"type":"array","items":"null"}}`, nulls, "more than 32 MiB"},
		"records that double":      {"AVRO", doubled, "", "more than 32 MiB"},
		"a record within itself":   {"AVRO", recordOf("R", `{"name":"r","type":"R"}`), "", "levels deep"},
		"a schema of many values":  {"AVRO", "[" + strings.Repeat(`[],`, 200_000) + "[]]", "", "150000 values"},
		"a response without limit": {"AVRO", strings.Repeat(" ", 3<<20), "", "more than 2 MiB"},
	} {
		body, _ := json.Marshal(map[string]string{"schemaType": c.kind, "schema": c.schema})
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(body) }))
		d, _ := New(map[string]string{URLKey: server.URL})
		r := admin.Record{Value: []byte("\x00\x00\x00\x00\x01" + c.data)}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := d.Decode(t.Context(), &r)
		runtime.ReadMemStats(&after)
		server.Close()
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; err != nil || r.DecodedValue != nil || !strings.Contains(r.DecodeError, c.want) || allocated > 100 {
			t.Errorf("%s: got %q, %v after allocating %d MiB; want %q", name, r.DecodeError, err, allocated, c.want)
		}
	}
}

func TestLargeOrdinaryProtobufIsDecoded(t *testing.T) {
	types := numbered("// A comment with {{{.\nmessage M%d { string name = 1 [json_name = '{']; map<string, int64> counts = 2; }\n", 500)
	s, err := compileProtobuf(t.Context(), `syntax = "proto3"; package shop; message Order { repeated M1 lines = 1; } `+types, nil)
	if err != nil {
		t.Fatal(err)
	}
	data := "\x00" + strings.Repeat(wireField(1, wireField(1, strings.Repeat("x", 50))), 20_000)
	if text, err := s.decode(frame{payload: []byte(data)}); err != nil || len(text) < len(data) {
		t.Errorf("got %d bytes, %v", len(text), err)
	}
}

func FuzzProtobuf(f *testing.F) {
	f.Add(`syntax = "proto2"; import "google/protobuf/any.proto"; /* a */ message M { optional google.protobuf.Any a = 1; repeated E e = 2;`+
		` optional group G = 3 { map<string, M> m = 1; } extensions 9; } enum E { Z = 0; } extend M { optional M x = 9; }`,
		[]byte("\x00"+wireField(1, wireField(1, "/M")+wireField(2, "\x10\x00"))+"\x1b\x1c"+wireField(9, "")))
	f.Fuzz(func(t *testing.T, schema string, data []byte) {
		s, err := compileProtobuf(t.Context(), schema, nil)
		if err != nil {
			return
		}
		if text, err := s.decode(frame{payload: data}); err == nil && (!json.Valid(text) || len(text) > maxProtobufBytes) {
			t.Errorf("%q is decoded as %.100q", data, text)
		}
	})
}
