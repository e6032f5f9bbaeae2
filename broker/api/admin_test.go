package api

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// imageOf returns the image of a log that holds the records.
func imageOf(t testing.TB, records ...record.Record) *metadata.Image {
	t.Helper()
	return imagetest.Delta(t, metadata.Empty(), records...).Apply(int64(len(records))-1, 1, 0)
}

func imageFunc(img *metadata.Image) func() *metadata.Image {
	return func() *metadata.Image { return img }
}

// call passes a request to a handler, and waits for the response.
func call(ctx context.Context, handle server.Handler, body kmsg.Request) kmsg.Response {
	answer := handle(ctx, &server.Request{
		Key: body.Key(), Version: body.GetVersion(), CorrelationID: 7, ClientID: "client", Body: body, Received: time.Now(),
		Conn: &server.Conn{
			Listener: "PLAINTEXT", Principal: server.Anonymous,
			RemoteAddr: &net.TCPAddr{IP: net.IPv4(10, 1, 2, 3), Port: 5},
		},
	})
	for answer.Wait != nil {
		answer = answer.Wait(ctx)
	}
	return answer.Response
}

// Each API is served once, with Kafka's versions.
func TestAdminAPIs(t *testing.T) {
	seen := make(map[int16]bool)
	for _, a := range (&Admin{Log: zerolog.Nop()}).APIs() {
		info, _ := protocol.API(a.Key)
		if seen[a.Key] || a.Handle == nil || a.RunsAhead || a.Min != info.Min || a.Max != info.Max || !info.On.Has(protocol.BrokerListener) {
			t.Errorf("api %d: %+v, Kafka has %+v", a.Key, a, info)
		}
		seen[a.Key] = true
	}
	for _, key := range []int16{3, 10, 19, 20, 22, 37, 55, 64} {
		if !seen[key] {
			t.Errorf("api %d is not served", key)
		}
	}
}
