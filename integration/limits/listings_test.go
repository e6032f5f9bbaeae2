//go:build integration

package limits

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// Each client asks for a large response with a few bytes. It either leaves at once, or never reads.
func TestManyListingsDoNotExhaustMemory(t *testing.T) {
	harness.Soak(t)
	const groups, clients = 20_000, 800
	s := startCapped(t, grouptest.Settings("offsets.topic.num.partitions=50")...)
	s.CreateOn("wide", []int32{1})
	s.Commit("first", "wide", 0)
	c := s.connect()
	for i := range groups - 1 {
		s.Await("a commit", func() bool { return c.commit(commitOf(7, fmt.Sprintf("group-%030d", i), 1)) == protocol.None })
	}
	list := &kmsg.ListGroupsRequest{Version: 2}
	for _, leave := range []bool{true, false} {
		var conns []net.Conn
		for range clients {
			conns = append(conns, s.dial())
		}
		for _, conn := range conns {
			if _, err := conn.Write(frame(list)); err != nil {
				t.Fatal(err)
			}
			if leave {
				conn.Close()
			}
		}
		if listed, _ := ask[*kmsg.ListGroupsResponse](s.connect(), list); len(listed.Groups) != groups {
			t.Fatalf("another client got %d groups and error %d, want %d groups", len(listed.Groups), listed.ErrorCode, groups)
		}
	}
	t.Logf("peak RSS %d MiB", s.node.Usage().Peak>>20)
}
