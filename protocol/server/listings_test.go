package server

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestListingsAreNotBuiltWhileTheyCannotBeSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, written = 20, 2
		var built atomic.Int32
		large := slices.Repeat([]kmsg.MetadataResponseTopic{{Topic: new(strings.Repeat("x", 10_000))}}, 100)
		ln := newPipeListener()
		_, stop := serveOn(t, Config{Memory: NewMemory(8 * written << 20)}, ln, metadata(func(ctx context.Context, req *Request) Answer {
			if !isListing(req.Body) {
				return empty(ctx, req)
			}
			built.Add(1)
			return Answer{Wait: func(context.Context) Answer { return Answer{Response: &kmsg.MetadataResponse{Topics: large}} }}
		}))
		defer stop()
		for range clients {
			ln.connect(t).send(1, &kmsg.MetadataRequest{Version: 4})
		}
		if synctest.Wait(); built.Load() != written+maxListings {
			t.Errorf("%d listings were built for clients that do not read, want %d", built.Load(), written+maxListings)
		}
		ln.connect(t).served()
		if time.Sleep(time.Hour); built.Load() != clients {
			t.Errorf("%d of %d listings were built after the stalled connections were closed", built.Load(), clients)
		}
	})
}

func TestAPIDeclaresFurtherListings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var building atomic.Int32
		api := metadata(func(ctx context.Context, req *Request) Answer {
			building.Add(1)
			<-ctx.Done()
			return empty(ctx, req)
		})
		api.IsListing = func(kmsg.Request) bool { return true }
		ln := newPipeListener()
		_, stop := serveOn(t, Config{}, ln, api)
		defer stop()
		for range 2 * maxListings {
			ln.connect(t).send(1, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new("a")}}})
		}
		if synctest.Wait(); building.Load() != maxListings {
			t.Errorf("%d responses are being built, want %d", building.Load(), maxListings)
		}
	})
}
