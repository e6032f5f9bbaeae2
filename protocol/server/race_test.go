//go:build race

package server

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/reuse"
)

// Only the records of a Produce refer to its frame.
func TestLateUseOfAFrameSeesOverwrittenBytes(t *testing.T) {
	// The sizes are for the read buffer, a pooled buffer and one that is too large for the pools.
	for _, size := range []int{24, 100 << 10, 2 * maxPooled} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			kept := make(chan []byte, 1)
			records := bytes.Repeat([]byte{1}, size)
			// This runs last, when the server has stopped and has released all frames.
			t.Cleanup(func() {
				if late := <-kept; !bytes.Equal(late, bytes.Repeat([]byte{reuse.Filler}, size)) {
					t.Errorf("after the request, its records begin with %x", late[:24])
				}
			})
			_, addr := start(t, Config{}, Serve(kmsg.Produce, func(ctx context.Context, req *Request) Answer {
				got := req.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records
				if !bytes.Equal(got, records) {
					t.Error("the handler has not got the records that were sent")
				}
				kept <- got
				return empty(ctx, req)
			}))
			p := connect(t, addr)
			p.send(1, &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{
				Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
			}}})
			p.expect(1)
		})
	}
}
