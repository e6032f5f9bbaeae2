package decode

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
)

// recorded comes from Confluent's Python client; see testdata/generate.py.
type recorded struct {
	Registry map[string]json.RawMessage
	Records  map[string]admin.Record
}

// start returns a decoder whose registry has the recorded schemas, and requires a login.
func start(t testing.TB) (*Decoder, recorded, *httptest.Server) {
	t.Helper()
	var r recorded
	data, err := os.ReadFile("testdata/recorded.json")
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.Registry["/schemas/ids/100"] = json.RawMessage(`{"schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; import 'confluent/meta.proto';` +
		` import 'google/type/date.proto'; message M { google.type.Date day = 1 [(confluent.field_meta) = {doc: 'a'}]; }"}`)
	r.Registry["/schemas/ids/101"] = json.RawMessage(`{"schemaType": "PROTOBUF", "schema": "import 'other.proto';"}`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch user, password, _ := req.BasicAuth(); {
		case user != "ann" || password != "a:b":
			w.WriteHeader(http.StatusUnauthorized)
		case r.Registry[req.URL.Path] != nil:
			w.Write(r.Registry[req.URL.Path])
		case req.URL.Path == "/schemas/ids/200", req.URL.Path == "/schemas/ids/201":
			http.Error(w, `{"error_code": 0, "message": "Illegal character"}`, http.StatusBadRequest)
		case strings.HasPrefix(req.URL.Path, "/s"):
			http.Error(w, `{"error_code": 40403}`, http.StatusNotFound)
		default:
			http.NotFound(w, req)
		}
	}))
	t.Cleanup(server.Close)
	d, err := New(map[string]string{URLKey: server.URL, "basic.auth.user.info": "ann:a:b"})
	if err != nil {
		t.Fatal(err)
	}
	return d, r, server
}

func TestRecordsOfConfluentsSerializers(t *testing.T) {
	d, recorded, _ := start(t)
	const order = `{"id":"a","price":{"cents":250},"note":"gift","at":"2026-01-31T12:00:00Z"}`
	for name, want := range map[string]string{
		"avro": order, "avro-header": order, "json": `{"id":"a","count":2}`,
		"protobuf":        `{"id":"a","price":{"cents":"250"},"at":"2026-01-31T12:00:00Z","count":0}`,
		"protobuf-nested": `{"text":"late"}`, "protobuf-header": `{"text":"late"}`,
	} {
		r := recorded.Records[name]
		if err := d.Decode(t.Context(), &r); err != nil || string(r.DecodedValue) != want || r.DecodeError != "" {
			t.Errorf("%s: got %s, %q, %v; want %s", name, r.DecodedValue, r.DecodeError, err, want)
		}
	}
}

func TestDataThatFitsNoSchemaStaysAsItIs(t *testing.T) {
	d, recorded, _ := start(t)
	avro := string(recorded.Records["avro"].Value)
	for data, want := range map[string]string{
		"plain": "", "": "", "\x00\x00\x00\x00\x00\x00\x00*": "",
		"\x00\x00\x00\x00\x63x": "key with schema 99: the registry does not have it", "\x00\x00\x00\x00\x65\x00": "other.proto",
		avro + "x": "1 bytes follow", avro[:7]: "key with schema", "\x00\x00\x00\x00\x64\x02\x12": "no message type at the index [9]",
		"\x00\x00\x00\x00\x64\x00\x10\x01": "not fields of M",
	} {
		r := admin.Record{Key: []byte(data)}
		if err := d.Decode(t.Context(), &r); err != nil || r.DecodedKey != nil || !strings.Contains(r.DecodeError, want) || (want == "") != (r.DecodeError == "") {
			t.Errorf("%q: got %s, %q, %v; want %q", data, r.DecodedKey, r.DecodeError, err, want)
		}
	}
}

func TestProtobufTextMayImportWhatRegistriesProvide(t *testing.T) {
	d, _, _ := start(t)
	r := admin.Record{Value: []byte("\x00\x00\x00\x00\x64\x00\x0a\x02\x10\x03")}
	if err := d.Decode(t.Context(), &r); err != nil || string(r.DecodedValue) != `{"day":{"year":0,"month":3,"day":0}}` {
		t.Errorf("got %s, %q, %v", r.DecodedValue, r.DecodeError, err)
	}
}

func TestRegistryThatCannotBeUsedIsAnError(t *testing.T) {
	_, recorded, server := start(t)
	for want, properties := range map[string]map[string]string{
		"check basic.auth.user.info": {URLKey: server.URL},
		"check that this is the URL": {URLKey: strings.Replace(server.URL, "//", "//ann:a:b@", 1) + "/wrong"},
	} {
		d, err := New(properties)
		if err == nil {
			err = d.Decode(t.Context(), new(recorded.Records["avro"]))
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "a:b") {
			t.Errorf("got %v, want %q and no password", err, want)
		}
	}
}

func TestSchemaThatTheRegistryCannotParseIsReadByItsSubject(t *testing.T) {
	d, recorded, _ := start(t)
	recorded.Registry["/schemas/ids/200/versions"] = json.RawMessage(`[{"subject": "s", "version": 2}]`)
	recorded.Registry["/subjects/s/versions/2"] = json.RawMessage(`{"schema": "\"int\""}`)
	r := admin.Record{Key: []byte("\x00\x00\x00\x00\xc8\x02"), Value: []byte("\x00\x00\x00\x00\xc9\x02")}
	if err := d.Decode(t.Context(), &r); err != nil || string(r.DecodedKey) != "1" || !strings.Contains(r.DecodeError, "201: the registry refuses to return it: Illegal") {
		t.Errorf("got %s, %q, %v", r.DecodedKey, r.DecodeError, err)
	}
}

func TestMissingSchemaIsRequestedAgain(t *testing.T) {
	d, recorded, _ := start(t)
	now := time.Now()
	d.registry.now = func() time.Time { return now }
	expect := func(want string) {
		t.Helper()
		r := admin.Record{Value: []byte("\x00\x00\x00\x00\x63\x02a")}
		if err := d.Decode(t.Context(), &r); err != nil || string(r.DecodedValue) != want {
			t.Fatalf("got %q, %v; want %q", r.DecodedValue, err, want)
		}
	}
	expect("")
	recorded.Registry["/schemas/ids/99"] = json.RawMessage(`{"schema": "\"string\""}`)
	expect("")
	now = now.Add(retryUnusable)
	expect(`"a"`)
}

func FuzzDecode(f *testing.F) {
	d, recorded, _ := start(f)
	for _, r := range recorded.Records {
		f.Add([]byte(r.Value), uint8(0))
	}
	f.Add([]byte("\x00\x00\x00\x01a"), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, topic uint8) {
		r := admin.Record{Topic: []string{"t", "__consumer_offsets", "__transaction_state", "__share_group_state"}[topic%4], Key: data, Value: data}
		if err := d.Decode(t.Context(), &r); err != nil {
			t.Fatal(err)
		}
		if _, err := json.Marshal(r); err != nil {
			t.Error(err)
		}
	})
}
