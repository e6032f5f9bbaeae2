package proof

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// follower responds with one code, or never if that is REQUEST_TIMED_OUT.
type follower struct {
	peer.Conn
	code     protocol.Error
	requests atomic.Int32
}

func (f *follower) Close() error { return nil }

func (f *follower) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	f.requests.Add(1)
	if f.code == protocol.ErrRequestTimedOut {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	asked := req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]
	result := kmsg.ListOffsetsResponseTopicPartition{Partition: asked.Partition, ErrorCode: int16(f.code)}
	if asked.CurrentLeaderEpoch != 5 {
		result.ErrorCode = int16(protocol.ErrUnknownLeaderEpoch)
	}
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: []kmsg.ListOffsetsResponseTopicPartition{result}}}}, nil
}

func TestAllFollowersMustKnowTheLeaderEpoch(t *testing.T) {
	replicas := []protocol.NodeID{1, 2, 3}
	for name, tt := range map[string]struct {
		code         protocol.Error
		confirms     bool
		wantRequests int32
	}{
		"all agree":     {protocol.None, true, 3},
		"a newer epoch": {protocol.ErrFencedLeaderEpoch, false, 3},
		"no replica":    {protocol.ErrNotLeaderForPartition, false, 3},
		"silent":        {protocol.ErrRequestTimedOut, false, 2},
		"denied":        {protocol.ErrTopicAuthorizationFailed, false, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			brokers := map[protocol.NodeID]*follower{2: {}, 3: {code: tt.code}}
			f := NewFollowers("t", func(_ context.Context, id protocol.NodeID) (peer.Conn, error) { return brokers[id], nil })
			go func() { _ = f.Run(t.Context()) }()
			for _, pause := range []time.Duration{0, 0, slowFollowerPause} {
				time.Sleep(pause) // on the fake clock
				if got := f.Confirm(t.Context(), &metadata.Partition{ID: 4, Leader: 1, LeaderEpoch: 5, Replicas: replicas}); got != tt.confirms {
					t.Errorf("%s: confirmed is %v", name, got)
				}
			}
			if got := brokers[3].requests.Load(); got != tt.wantRequests {
				t.Errorf("%s: the follower got %d requests, want %d", name, got, tt.wantRequests)
			}
		})
	}
}
