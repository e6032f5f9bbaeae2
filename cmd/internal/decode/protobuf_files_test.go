package decode

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

// inProtoDirectory writes shop/order.proto, as a Windows editor saves it, and the file that it imports.
func inProtoDirectory(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("protos/shop", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"money": `syntax = "proto3"; package shop; message Money { int64 cents = 1; }`,
		"order": "\ufeffsyntax = \"proto3\";\r\npackage shop;\r\nimport \"shop/money.proto\";\r\nimport \"google/protobuf/timestamp.proto\";\r\n" +
			"message Order { string id = 1; Money price = 2; }\r\nmessage Key { string id = 1; }\r\n",
	} {
		if err := os.WriteFile("protos/shop/"+name+".proto", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLocalFilesReadAndWriteProtobuf(t *testing.T) {
	inProtoDirectory(t)
	d := new(Decoder)
	err := d.LoadProtoFiles(t.Context(), ProtoFiles{
		Files:       []string{"protos/shop/order.proto"},
		ImportPaths: []string{"protos"},
		Keys:        map[string]string{"orders": "shop.Key"},
		Values:      map[string]string{"": "Order"},
	})
	if err != nil {
		t.Fatal(err)
	}
	const order, encoded = `{"id":"a","price":{"cents":"250"}}`, "\x0a\x01a\x12\x03\x08\xfa\x01"
	r := admin.Record{Topic: "orders", Key: []byte(`{}`), Value: []byte(order)}
	if err := d.EncodeRecord(t.Context(), &r, true, true, ""); err != nil || r.Key == nil || len(r.Key) > 0 || string(r.Value) != encoded {
		t.Errorf("got the key %#v and the value %q, %v; want an empty key and %q", r.Key, r.Value, err, encoded)
	}
	for value, want := range map[string]string{encoded: order, "\x00\x00\x00\x00\x07\x00" + encoded: order, "\x18\x01": ""} {
		r := admin.Record{Topic: "other", Key: []byte("plain"), Value: []byte(value)}
		err := d.Decode(t.Context(), &r)
		if err != nil || string(r.DecodedValue) != want || (r.DecodeError == "") != (want != "") || r.KeySchema != nil || r.ValueSchema.Name != "shop.Order" {
			t.Errorf("%q: got %+v, %v; want %s", value, r, err, want)
		}
	}
}

func TestMistakesWithLocalFilesNameTheWayOn(t *testing.T) {
	inProtoDirectory(t)
	order, root := []string{"protos/shop/order.proto"}, []string{"protos"}
	for want, files := range map[string]ProtoFiles{
		"--proto-path":                                  {Files: order},
		"compile absent.proto":                          {Files: []string{"absent.proto"}},
		"choose a type with --value-message":            {Files: order, ImportPaths: root, Values: map[string]string{"": ""}},
		`no message type "Refund", but ["Order" "Key"]`: {Files: order, ImportPaths: root, Values: map[string]string{"": "Refund"}},
	} {
		if err := new(Decoder).LoadProtoFiles(t.Context(), files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
