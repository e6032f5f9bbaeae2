//go:build race

package client_test

import (
	"testing"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/protocol/server"
)

func TestLateUseOfASerialResponseSeesOverwrittenBytes(t *testing.T) {
	c := dialSerial(t, serve(t, server.API{Key: 15, Min: 0, Max: 5, Handle: groupOf}))
	first := metadataOf(t, c, "long")
	metadataOf(t, c, "x") // this response is too short to reach the end of the first
	if got := first[len(first)-1]; got != reuse.Filler {
		t.Errorf("after the next request, the first response ends with %#x", got)
	}
}
