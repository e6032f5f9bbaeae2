package klamm

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/heaptest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// A member must not keep its request in memory, because the limit on groups does not count tagged
// fields. An unknown tagged field in a stored struct refers to the whole request.
func TestMemberDoesNotKeepItsRequest(t *testing.T) {
	const members, padding = 100, 512 << 10
	joins := map[string]func(group string, outer, inner kmsg.Tags) kmsg.Request{
		"classic": func(group string, outer, inner kmsg.Tags) kmsg.Request {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.InstanceID, req.ProtocolType, req.UnknownTags = group, new("instance"), "test", outer
			req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 600_000, 600_000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("m"), UnknownTags: inner}}
			return req
		},
		"streams": func(group string, outer, inner kmsg.Tags) kmsg.Request {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			req.Group, req.MemberID, req.ProcessID, req.UnknownTags = group, "member", new("process"), outer
			req.RebalanceTimeoutMillis = 600_000
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"in"}}},
			}
			req.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", UnknownTags: inner}}
			req.TaskEndOffsets = req.TaskOffsets
			return req
		},
	}
	for name, joinRequest := range joins {
		for _, tagged := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/tagged=%t", name, tagged), func(t *testing.T) {
				conn, err := client.Dial(t.Context(), start(t, Config{}).Addrs()[0], client.Config{})
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				var outer, inner kmsg.Tags
				outer.Set(99, make([]byte, padding))
				if tagged {
					inner.Set(99, []byte{1})
				}
				joinGroup(t, conn, joinRequest("first", outer, inner))
				before := heaptest.Live()
				for i := range members {
					joinGroup(t, conn, joinRequest(fmt.Sprint("g", i), outer, inner))
				}
				each := (heaptest.Live() - before) / members
				t.Logf("each member takes %d KiB", each>>10)
				if each > padding/4 {
					t.Error("the members keep their requests in memory")
				}
			})
		}
	}
}

// joinGroup repeats a join until the coordinator accepts it.
func joinGroup(t *testing.T, conn *client.Conn, join kmsg.Request) {
	t.Helper()
	for deadline := time.Now().Add(15 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if _, err := conn.Request(t.Context(), &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}); err != nil {
			t.Fatal(err)
		}
		resp, err := conn.Request(t.Context(), join)
		if err != nil {
			t.Fatal(err)
		}
		var code int16
		switch resp := resp.(type) {
		case *kmsg.JoinGroupResponse:
			code = resp.ErrorCode
		case *kmsg.StreamsGroupHeartbeatResponse:
			code = resp.ErrorCode
		}
		if code == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(protocol.Error(code))
		}
	}
}
