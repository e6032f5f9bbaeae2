package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCompactDetachesARequestFromItsPadding(t *testing.T) {
	sent := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t"}}}
	sent.Topics[0].UnknownTags.Set(99, []byte("value"))
	encoded := sent.AppendTo(nil)
	buffer := append(bytes.Clone(encoded), make([]byte, 1000)...)
	decoded := &kmsg.CreateTopicsRequest{Version: 7}
	if err := decoded.ReadFrom(buffer); err != nil {
		t.Fatal(err)
	}
	if same, err := Compact(decoded, len(encoded)); err != nil || same != decoded {
		t.Errorf("a request that fills its buffer was copied, with the error %v", err)
	}
	compact, err := Compact(decoded, len(buffer))
	clear(buffer)
	if err != nil || !bytes.Equal(compact.AppendTo(nil), encoded) {
		t.Errorf("after its buffer was cleared, the request is %+v, with the error %v", compact, err)
	}
}
