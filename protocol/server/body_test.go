package server

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

// Handlers pass requests to other goroutines, which read them after the frame's buffer has
// received other requests.
func TestBodyOutlivesItsFrame(t *testing.T) {
	// The sizes are for the read buffer and for a pooled buffer.
	for _, size := range []int{24, 100 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			const requests = 4
			bodies := make(chan *kmsg.RenewDelegationTokenRequest, requests)
			_, addr := start(t, Config{}, Serve(kmsg.RenewDelegationToken, func(ctx context.Context, req *Request) Answer {
				bodies <- req.Body.(*kmsg.RenewDelegationTokenRequest)
				return empty(ctx, req)
			}))
			p := connect(t, addr)
			value := func(i int32) []byte { return bytes.Repeat([]byte{byte(i)}, size) }
			for i := range int32(requests) {
				req := &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: value(i)}
				wire.Loss.Set(&req.UnknownTags, value(i))
				p.send(i, req)
				p.expect(i)
			}
			for i := range int32(requests) {
				body := <-bodies
				if !bytes.Equal(body.HMAC, value(i)) {
					t.Errorf("a byte field of request %d has changed", i)
				}
				if !bytes.Equal(wire.Loss.Value(&body.UnknownTags), value(i)) {
					t.Errorf("a tagged field of request %d has changed", i)
				}
			}
		})
	}
}
