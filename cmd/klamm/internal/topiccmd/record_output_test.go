package topiccmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
)

func TestLargeRecordHasTheSameJSON(t *testing.T) {
	r := admin.Record{
		Topic: "t", Partition: 1, Offset: 2, Timestamp: time.UnixMilli(3).UTC(), Key: bytes.Repeat([]byte{0xff}, 10_000), Value: []byte(strings.Repeat("€\x00<", pieceBytes)),
		Headers: []admin.Header{{Key: "\xfe"}, {Key: "h", Value: []byte{}}}, DecodedKey: []byte("1"), DecodedValue: []byte("{}"), DecodeError: "why", Truncated: true,
	}
	for field, value := range reflect.ValueOf(r).Fields() {
		if value.IsZero() && field.Tag.Get("json") != "-" {
			t.Errorf("the test does not set %s", field.Name)
		}
	}
	var got bytes.Buffer
	w := bufio.NewWriter(&got)
	want, _ := json.Marshal(r)
	if err := writeLargeJSON(w, &r); err != nil || w.Flush() != nil || got.String() != string(want)+"\n" {
		t.Errorf("got %d bytes, %v; want %d", got.Len(), err, len(want)+1)
	}
}
