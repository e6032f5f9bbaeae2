package decode

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
)

func TestRecordNamesItsFormatAndSchema(t *testing.T) {
	d, recorded, _ := start(t)
	for name, want := range map[string]string{
		"avro":        "Avro Order 2",
		"avro-header": "Avro Order 2f4e3655-576d-4b6b-aae1-227642ffd7bb",
		"json":        "JSON Schema Order 4",
		"protobuf":    "Protobuf shop.Order 6",
	} {
		r := recorded.Records[name]
		if err := d.Decode(t.Context(), &r); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.ValueSchema.Format, " ", r.ValueSchema.Name, " ", r.ValueSchema.ID); got != want || r.KeySchema != nil {
			t.Errorf("%s: got %q and the key's schema %v, want %q", name, got, r.KeySchema, want)
		}
	}
}

func TestNumbersAndHashesOnlyLookLikeAnID(t *testing.T) {
	for key, want := range map[string]*admin.Schema{
		"text":                             nil,
		"\x00\x00\x00\x00\x00\x00\x00\x07": nil,
		"\x00\x00\x00\x00\x65\x53\xf1\x00": {ID: "101", Encoding: admin.MaybeEncoded},
		"\x00\x80\x00\x00\x00 of a hash":   {Encoding: admin.NotEncoded},
		"\x00\x00\x00\x00\x03\x084711":     {ID: "3", Encoding: admin.Encoded},
	} {
		r := admin.Record{Key: []byte(key)}
		Identify(&r)
		if !reflect.DeepEqual(r.KeySchema, want) || r.ValueSchema != nil {
			t.Errorf("%q: got %+v, want %+v", key, r.KeySchema, want)
		}
	}
}

func TestSchemasSayWhichNumbersAreTimes(t *testing.T) {
	avro, err := compileAvro(`{"type":"record","name":"R","fields":[
		{"name":"onField","type":"long","logicalType":"timestamp-millis"},
		{"name":"optional","type":["null",{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}]},
		{"name":"plain","type":"long"},
		{"name":"twice","type":"long"},
		{"name":"inner","type":{"type":"record","name":"I","fields":[
			{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}},
			{"name":"twice","type":"long","logicalType":"timestamp-millis"}]}}]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]time.Duration{"onField": time.Millisecond, "optional": time.Microsecond, "day": day, "plain": 0, "twice": 0, "inner": 0}
	if !maps.Equal(avro.timeUnits, want) {
		t.Errorf("Avro has the units %v, want %v", avro.timeUnits, want)
	}
	connect := compileJSON(`{"properties":{"at":{"oneOf":[{"type":"null"},{"type":"integer","title":"org.apache.kafka.connect.data.Timestamp"}]}}}`)
	if unit := connect.timeUnits["at"]; unit != time.Millisecond {
		t.Errorf("JSON Schema has the unit %v", unit)
	}
}

func TestLookupOfSubjectsGivesUpOnASilentRegistry(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	d, err := New(map[string]string{URLKey: silent.URL})
	if err != nil {
		t.Fatal(err)
	}
	// The client's own, longer timeout has another message.
	if _, _, err := d.TopicSchemas(t.Context(), "orders"); err == nil || !strings.HasSuffix(err.Error(), "context deadline exceeded") {
		t.Errorf("got %v, want the end of the lookup's deadline", err)
	}
}
