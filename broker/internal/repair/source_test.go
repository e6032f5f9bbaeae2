package repair

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/protocol"
)

func TestRepairWaitsForWhatThePeerMayHaveCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := []kmsg.ListOffsetsResponseTopicPartition{{Offset: 10}}
		highWatermark := int64(9)
		source := peerSource{local: Replica{HighWatermark: func() int64 { return highWatermark }}}
		source.request = func(context.Context, protocol.NodeID, kmsg.Request) (kmsg.Response, error) {
			return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: end}}}, nil
		}
		if _, err := source.Settle(t.Context()); err == nil {
			t.Error("settled below the peer's log end offset")
		}
		highWatermark = 10
		for _, reports := range []bool{false, true} {
			if reports {
				tombstone.Report{}.AddTo(&end[0].UnknownTags)
			}
			if coordinated, err := source.Settle(t.Context()); err != nil || coordinated != reports {
				t.Errorf("peer reports %t: coordinated %t, %v", reports, coordinated, err)
			}
		}
	})
}
