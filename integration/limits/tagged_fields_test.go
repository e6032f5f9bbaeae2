//go:build integration

package limits

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/internal/wire/explain"
)

// Each mention of the group repeats its report, which is in a tagged field.
func TestRepeatedGroupReportsCostOnlyTheConnection(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "after an invalid request")
	s := startCapped(t, "group.initial.rebalance.delay.ms=0")
	s.CreateOn("t", []int32{1})
	for range 5 {
		grouptest.JoinClassic(s.World, "g", "t").Leave()
	}
	member := grouptest.JoinClassic(s.World, "g", "t")

	conn, err := rawconn.Dial(t, s.node.Address, s.Patience)
	check.NoError(t, err)
	req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: slices.Repeat([]string{"g"}, 100_000)}
	check.NoError(t, conn.Send(req))
	_, err = conn.ReceiveBody()
	check.NoError(t, err)

	explain.Request(&req.UnknownTags)
	check.NoError(t, conn.Send(req))
	if body, err := conn.ReceiveBody(); err == nil {
		t.Fatalf("the node sent a response of %d bytes", len(body))
	}
	if s.node.Exited() {
		t.Fatal("the node has exited")
	}
	member.Heartbeat()
}
