package decode

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestDecodedRecordsAreEncodedAsConfluentsSerializersDo(t *testing.T) {
	d, recorded, _ := start(t)
	for name, message := range map[string]string{"avro": "", "json": "", "protobuf": "", "protobuf-nested": "shop.Refund.Reason"} {
		r := recorded.Records[name]
		want := r.Value
		f, _ := frameOf(want, valueHeader, nil)
		e, err := d.Encoder(t.Context(), "t", Choice{}, Choice{f.schema.String(), message})
		if err == nil {
			err = d.Decode(t.Context(), &r)
		}
		if err == nil {
			r.Value, r.Headers = nil, []admin.Header{{Key: valueHeader}}
			err = e.Encode(t.Context(), &r)
		}
		if name == "json" {
			want = bytes.ReplaceAll(want, []byte(" "), nil)
		}
		if err != nil || !bytes.Equal(r.Value, want) || len(r.Headers) > 0 {
			t.Errorf("%s: got %q with %v, %v; want %q", name, r.Value, r.Headers, err, want)
		}
	}
}

func TestSchemaIsChosenBySubjectVersionOrID(t *testing.T) {
	d, recorded, _ := start(t)
	for path, id := range map[string]string{"t-value/versions/latest": "65", "t-value/versions/1": "66", "k-key/versions/latest": "67", "7/versions/latest": "68"} {
		body := json.RawMessage(`{"id":` + id + `,"schema":"\"int\""}`)
		recorded.Registry["/subjects/"+path], recorded.Registry["/schemas/ids/"+id] = body, body
	}
	for _, c := range []struct {
		topic      string
		key, value Choice
		want       string
	}{
		{topic: "t", want: "1=A\x04"},
		{topic: "t", key: Choice{Schema: "k-key"}, value: Choice{Schema: "t-value@1"}, want: "C\x02=B\x04"},
		{topic: "k", value: Choice{Schema: NoSchema}, want: "C\x02=2"},
		{topic: "k", key: Choice{Schema: NoSchema}, value: Choice{Schema: "66"}, want: "1=B\x04"},
		{topic: "t", value: Choice{Schema: "7@latest"}, want: "1=D\x04"},
		{topic: "k", want: `no subject "k-value"`},
		{topic: "t", key: Choice{Schema: TopicSubject}, want: `no subject "t-key"`},
		{topic: "t", value: Choice{Schema: "t-value@2"}, want: "no version 2"},
		{topic: "t", value: Choice{Schema: "99"}, want: "the registry does not have it"},
		{topic: "t", value: Choice{Message: "M"}, want: "only a Protobuf schema"},
		{topic: "t", value: Choice{"100", "N"}, want: `no message type "N", but ["M"]`},
	} {
		r, tombstone := admin.Record{Key: []byte("1"), Value: []byte("2")}, admin.Record{}
		e, err := d.Encoder(t.Context(), c.topic, c.key, c.value)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
			continue
		}
		err = e.Encode(t.Context(), &r)
		if got := strings.ReplaceAll(string(r.Key)+"="+string(r.Value), "\x00\x00\x00\x00", ""); err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
		if err := e.Encode(t.Context(), &tombstone); err != nil || tombstone.Key != nil || tombstone.Value != nil {
			t.Errorf("null is encoded as %+v, %v", tombstone, err)
		}
	}
}

func TestCopyKeepsItsBranchAndMessageType(t *testing.T) {
	d, recorded, _ := start(t)
	events := json.RawMessage(`{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message Created { int32 id = 1; } message Cancelled { int32 id = 1; }"}`)
	recorded.Registry["/schemas/ids/65"], recorded.Registry["/schemas/ids/66"] = events, events
	recorded.Registry["/schemas/ids/67"] = json.RawMessage(`{"schema":"[\"int\",\"long\",\"string\"]"}`)
	const magic = "\x00\x00\x00\x00"
	for _, c := range []struct{ schema, raw, decoded, want string }{
		{"65", "A\x02\x02\x08\x01", `{"id":1}`, "A\x02\x02\x08\x01"},
		{"65", "A\x02\x02\x08\x01", `{"id":2}`, "A\x02\x02\x08\x02"},
		{"66", "A\x02\x02\x08\x01", `{"id":1}`, "B\x02\x02\x08\x01"},
		{"66", "Z\x02\x02\x08\x01", `{"id":1}`, "pass --value-message"},
		{"67", "C\x02\x02", `1`, "C\x02\x02"},
		{"67", "C\x04\x02a", "", "C\x04\x02a"},
		{"67", "Z\x02a", "", "encoded already, with schema 90"},
	} {
		r := admin.Record{Value: []byte(magic + c.raw)}
		if c.decoded != "" {
			r.DecodedValue = []byte(c.decoded)
		}
		e, err := d.Encoder(t.Context(), "t", Choice{}, Choice{Schema: c.schema})
		if err == nil {
			err = e.Encode(t.Context(), &r)
		}
		if err == nil && string(r.Value) != magic+c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %q, %v", c, r.Value, err)
		}
	}
}
