package api

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol/server"
)

func TestFewLargeConfigResponsesAreBuiltAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		proceed := make(chan struct{})
		describe := DescribeConfigs(Env{Image: func() *metadata.Image {
			begun.Add(1)
			<-proceed
			return metadata.Empty()
		}})
		resources := []int{1, 2, 2, 2, 2, 2, 2, 2, 2, 1}
		for _, n := range resources {
			body := &kmsg.DescribeConfigsRequest{Resources: make([]kmsg.DescribeConfigsRequestResource, n)}
			go describe.Handle(t.Context(), &server.Request{Body: body})
		}
		if synctest.Wait(); begun.Load() != maxConfigAnswers+2 {
			t.Errorf("%d responses are being built, want %d and the two for one resource", begun.Load(), maxConfigAnswers)
		}
		close(proceed)
		if synctest.Wait(); int(begun.Load()) != len(resources) {
			t.Errorf("%d of %d requests were handled", begun.Load(), len(resources))
		}
	})
}
