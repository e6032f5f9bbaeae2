package controllerclient_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/protocol"
)

// fixedConn responds to every heartbeat with one error code.
type fixedConn protocol.Error

func (fixedConn) Close() error          { return nil }
func (fixedConn) Done() <-chan struct{} { return nil }

func (c fixedConn) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return &kmsg.BrokerHeartbeatResponse{ErrorCode: int16(c)}, nil
}

// The first connection reaches the wrong controller, which is too old to check identities.
func TestReconnectsAfterNotController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := protocol.ErrNotController
		c := controllerclient.New(controllerclient.Config{
			Voters: map[protocol.NodeID]string{1: "controller"},
			Dial: func(context.Context, string) (controllerclient.Conn, error) {
				conn := fixedConn(next)
				next = protocol.None
				return conn, nil
			},
		}, zerolog.Nop())
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := c.Do(ctx, kmsg.NewPtrBrokerHeartbeatRequest()); err != nil {
			t.Fatal(err)
		}
	})
}
