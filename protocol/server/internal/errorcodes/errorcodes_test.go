package errorcodes

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestCodesCountAtEveryLevel(t *testing.T) {
	for _, c := range []struct {
		resp      kmsg.Response
		succeeded int
		failed    []protocol.Error
	}{
		{&kmsg.HeartbeatResponse{}, 1, nil},
		{&kmsg.HeartbeatResponse{ErrorCode: 27}, 0, []protocol.Error{27}},
		{&kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{
			{Partitions: []kmsg.ProduceResponseTopicPartition{{}, {ErrorCode: 6}, {ErrorCode: 6}}},
		}}, 1, []protocol.Error{6, 6}},
		{&kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{
			{Partitions: []kmsg.FetchResponseTopicPartition{{}, {ErrorCode: 1}}},
		}}, 2, []protocol.Error{1}},
		{&kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{
			{ErrorCode: 3}, {Partitions: []kmsg.MetadataResponseTopicPartition{{}, {ErrorCode: 5}}},
		}}, 2, []protocol.Error{3, 5}},
		{&kmsg.FindCoordinatorResponse{Version: 3}, 1, nil},
		{&kmsg.FindCoordinatorResponse{Version: 4, ErrorCode: 15, Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{}}}, 1, nil},
		{&kmsg.DescribeUserSCRAMCredentialsResponse{ErrorCode: 31}, 0, []protocol.Error{31}},
		{&kmsg.DeleteACLsResponse{Results: []kmsg.DeleteACLsResponseResult{
			{MatchingACLs: []kmsg.DeleteACLsResponseResultMatchingACL{{}, {}}},
		}}, 1, nil},
	} {
		var failed []protocol.Error
		succeeded := Count(c.resp, func(code protocol.Error) { failed = append(failed, code) })
		if succeeded != c.succeeded || !slices.Equal(failed, c.failed) {
			t.Errorf("%T: got %d and %v, want %d and %v", c.resp, succeeded, failed, c.succeeded, c.failed)
		}
	}
}

func TestNoResponseAllocates(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		resp := kmsg.ResponseForKey(key)
		if resp == nil {
			continue
		}
		if n := testing.AllocsPerRun(10, func() { Count(resp, func(protocol.Error) {}) }); n != 0 {
			t.Errorf("%T: %v allocations", resp, n)
		}
	}
}
