package decode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

func protobufCodec(t *testing.T, text string) (*schema, encodeFunc) {
	t.Helper()
	s, err := compileProtobuf(t.Context(), text, nil)
	if err != nil {
		t.Fatal(err)
	}
	encode, err := s.encoder("")
	if err != nil {
		t.Fatal(err)
	}
	return s, encode
}

func TestGoogleTypesNeedNoReference(t *testing.T) {
	for _, c := range []struct{ file, name, value string }{
		{"calendar_period", "CalendarPeriod", `"FORTNIGHT"`},
		{"color", "Color", `{"red":1,"green":0,"blue":0,"alpha":0.5}`},
		{"date", "Date", `{"year":2026,"month":1,"day":31}`},
		{"datetime", "TimeZone", `{"id":"UTC","version":""}`},
		{"dayofweek", "DayOfWeek", `"SUNDAY"`},
		{"decimal", "Decimal", `{"value":"1.5"}`},
		{"expr", "Expr", `{"expression":"a","title":"","description":"","location":""}`},
		{"fraction", "Fraction", `{"numerator":"1","denominator":"3"}`},
		{"interval", "Interval", `{"endTime":"2026-01-31T12:00:00Z"}`},
		{"latlng", "LatLng", `{"latitude":47.5,"longitude":11.1}`},
		{"localized_text", "LocalizedText", `{"text":"a","languageCode":"de"}`},
		{"money", "Money", `{"currencyCode":"EUR","units":"19","nanos":990000000}`},
		{"month", "Month", `"MAY"`},
		{"phone_number", "PhoneNumber", `{"e164Number":"+1","extension":""}`},
		{"postal_address", "PostalAddress", `{"revision":0,"regionCode":"DE"}`},
		{"quaternion", "Quaternion", `{"x":0,"y":0,"z":0,"w":1}`},
		{"timeofday", "TimeOfDay", `{"hours":1,"minutes":2,"seconds":3,"nanos":4}`},
	} {
		s, encode := protobufCodec(t, fmt.Sprintf(
			`syntax = "proto3"; import "google/type/%s.proto"; message M { google.type.%s v = 1; }`, c.file, c.name))
		data, encodeErr := encode(nil, []byte(`{"v":`+c.value+`}`), DefaultEncodingMemory)
		got, err := s.decode(frame{payload: data})
		if err := errors.Join(encodeErr, err); err != nil || !bytes.Contains(got, []byte(strings.TrimSuffix(c.value, "}"))) {
			t.Errorf("%s: got %s, %v; want %s", c.name, got, err, c.value)
		}
	}
}

const shapesSchema = `syntax = "proto3";
	import "google/protobuf/any.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto";
	import "google/protobuf/wrappers.proto"; import "google/protobuf/empty.proto"; import "google/protobuf/field_mask.proto";
	message M {
		repeated Point points = 1; repeated int32 numbers = 2; map<string, int32> counts = 3;
		google.protobuf.ListValue list = 4; repeated google.protobuf.Timestamp times = 5; google.protobuf.Any any = 6;
		repeated Scalars scalars = 7; oneof choice { M inner = 9; string text = 8; }
		map<sint32, Point> by_id = 10; map<bool, E> flags = 11; google.protobuf.UInt64Value big = 12;
		google.protobuf.FieldMask mask = 13; repeated float floats = 14; optional bool set = 15;
	}
	message Point { int32 x = 1; int32 y = 2; }
	message Scalars {
		double a = 1; int64 b = 2; uint32 c = 3; sint64 d = 4; fixed32 e = 5; sfixed32 f = 6; fixed64 g = 7;
		sfixed64 h = 8; bytes i = 9; E j = 10;
	}
	enum E { ZERO = 0; ONE = 1; }`

// filled repeats a piece up to the default max.message.bytes.
func filled(piece string) string { return strings.Repeat(piece, (1<<20)/len(piece)) }

func TestOrdinaryProtobufOfTheDefaultSizeIsDecodedAndEncoded(t *testing.T) {
	s, encode := protobufCodec(t, shapesSchema)
	points := filled(wireField(1, "\x08\x01\x10\x02"))
	for name, data := range map[string]string{
		"points":     points,
		"numbers":    wireField(2, filled("\x01")),
		"map":        numbered("\x1a\x09\x0a\x05%05d\x10\x01", 95_000),
		"values":     wireField(4, filled(wireField(1, wireField(3, "ab")))),
		"timestamps": filled(wireField(5, "\x08\x80\x80\x80\x80\x06")),
		"any":        wireField(6, wireField(1, "/M")+wireField(2, points[:900_000])),
	} {
		text, err := s.decode(frame{payload: []byte("\x00" + data)})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if again, err := encode(nil, text, DefaultEncodingMemory); err != nil || string(again) != "\x00"+data {
			t.Errorf("%s: %d bytes are encoded again as %d, %v", name, len(data), len(again), err)
		}
	}
}

func TestSparseAvroOfTheDefaultSizeIsDecoded(t *testing.T) {
	fields := numbered(`{"name":"optional_attribute_%d","type":["null","string"]},`, 15) + `{"name":"id","type":"int"}`
	s, err := compileAvro(`{"type":"array","items":`+recordOf("R", fields)+`}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.decode(frame{payload: append(binary.AppendVarint(nil, 1<<16), filled("\x00")+"\x00"...)}); err != nil {
		t.Error(err)
	}
}

func TestProtobufInputBeyondTheBudgetIsRefused(t *testing.T) {
	_, encode := protobufCodec(t, shapesSchema)
	many := func(element string) string { return strings.Repeat(element+",", 30_000) + element }
	for _, text := range []string{
		` {"points":[` + many("{}") + `]}`,
		`{"inner":{"numbers":[` + many("1") + `]}}`,
		`{"by_id":{` + numbered(`"%d":{},`, 3000) + `"0":{}}}`,
		`{"list":[{"a":[` + many("1") + `]}]}`,
		`{"mask":"` + many("a") + `"}`,
		`{"any":{"points":[` + many("{}") + `],"@type":"/M"}}`,
		`{"any":{"@type":"/google.protobuf.Value","value":[` + many("1") + `]}}`,
	} {
		if _, err := encode(nil, []byte(text), 1<<20); !errors.Is(err, errEncodingMemory) {
			t.Errorf("%.60s: got %v", text, err)
		}
	}
}

func FuzzPrinterAgreesWithProtojson(f *testing.F) {
	sources := map[string]string{
		"3": shapesSchema + `import "2";`,
		"2": `syntax = "proto2"; message Old { optional int32 n = 1 [default = 7]; repeated group G = 2 { required bool b = 1; }
			extensions 8 to 9; } extend Old { optional Old z = 8; repeated string a = 9; }`,
	}
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}
	files, err := (&protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver)}).Compile(f.Context(), "3")
	if err != nil {
		f.Fatal(err)
	}
	s := protobufSchema{files[0], linker.ResolverFromFile(files[0])}
	encode, _ := s.encoder("")
	var merged []byte
	for _, text := range []string{
		`{"points":[{"x":-1},{}],"numbers":[1,-2],"counts":{"b":1,"a":0},"inner":{"set":false},"big":"1","mask":"aB,c"}`,
		`{"list":[null,1e21,"a",{"b":[true]}],"times":["2026-01-31T12:00:00.5Z"],"text":"<\u2028\u0001\n\"\\é{"}`,
		`{"scalars":[{},{"a":-1e-7,"b":-1,"c":4,"d":-5,"e":6,"f":-7,"g":8,"h":-9,"i":"AP8=","j":5}],"inner":{"any":{}}}`,
		`{"byId":{"10":{},"-2":{"y":1},"9":{}},"flags":{"true":"ONE","false":0},"floats":[1e-6,-0,"NaN",1e21,0.1],"inner":{"text":""}}`,
		`{"any":{"@type":"/Old","g":[{"b":true},{}],"[z]":{"n":0},"[a]":["x"]},"counts":{"b":2}}`,
		`{"any":{"@type":"/google.protobuf.Empty","value":{}}}`,
		`{"any":{"@type":"/google.protobuf.Struct","value":{"a":1}}}`,
	} {
		data, err := encode(nil, []byte(text), DefaultEncodingMemory)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data[1:])
		merged = append(merged, data[1:]...)
	}
	f.Add(merged)
	library := func(data []byte) (text []byte, err error) {
		defer recoverAs(&err)
		message := dynamicpb.NewMessage(s.file.Messages().Get(0))
		if err := (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(data, message); err != nil {
			return nil, err
		}
		text, _ = protojson.MarshalOptions{Resolver: s.types, EmitDefaultValues: true}.Marshal(message)
		return decodeJSON(frame{payload: text})
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		p := protobufPrinter{types: s.types, limit: jsonLimit(data)}
		p.message(s.file.Messages().Get(0), data)
		// The printer accepts more, because it does not validate a value that a later one replaces.
		if want, err := library(data); err == nil && p.err != errProtobufDepth && (p.err != nil || !bytes.Equal(p.out, want)) {
			t.Errorf("got %s, %v\nwant %s", p.out, p.err, want)
		}
	})
}
