package follower_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/protocol"
)

type emptyReplica struct{ follower.Replica }

func (emptyReplica) End() (int64, protocol.LeaderEpoch) { return 0, 0 }
func (emptyReplica) Replayed() int64                    { return 0 }

// failingConn records the size limit of each fetch and fails it.
type failingConn struct{ limits []int32 }

func (c *failingConn) Close() error { return nil }

func (c *failingConn) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	c.limits = append(c.limits, req.(*kmsg.FetchRequest).MaxBytes)
	return nil, io.EOF
}

func TestFetchSizeAndRetryBackoffAreHonoured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conn failingConn
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := follower.New(follower.Config{
			Bootstrap: []string{"controller"}, Replica: emptyReplica{}, FetchMaxBytes: 1234, RetryBackoff: 2 * time.Second,
			DialNode: func(context.Context, protocol.NodeID, string) (follower.Conn, error) { return &conn, nil },
		}, zerolog.Nop()).Run(ctx)
		if err != nil || len(conn.limits) != 3 || conn.limits[0] != 1234 {
			t.Errorf("fetches in 5 s: %v, error %v", conn.limits, err)
		}
	})
}
