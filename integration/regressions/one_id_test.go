//go:build integration

package regressions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// brokerOf formats a broker-only node of a controller's cluster. The node gives up quickly if it
// cannot register.
func brokerOf(t *testing.T, controller string, id int32) *harness.Node {
	t.Helper()
	n := configure(t)
	n.Configure("process.roles=broker", fmt.Sprint("node.id=", id), "controller.quorum.voters=1@"+controller,
		"listeners=PLAINTEXT://"+n.Address, "initial.broker.registration.timeout.ms=1000")
	n.Format()
	return n
}

// TestB084TwoBrokersWithOneID: two processes with one node ID disturbed each other, and the later
// one won. The first must continue, and the second must exit with the reason.
func TestB084TwoBrokersWithOneID(t *testing.T) {
	t.Parallel()
	controller := ownNode(t)
	first, second := brokerOf(t, controller.Controller, 2), brokerOf(t, controller.Controller, 2)
	first.Restart()
	said := second.Refuses("a broker whose id is taken")
	if !onKafka && !strings.Contains(said, "a broker with this node.id still has a session") {
		t.Errorf("the second does not say why it ends:\n%s", said)
	}
	port := func() (port int32) {
		for _, b := range ask[*kmsg.DescribeClusterResponse](dial(t, controller.Address), 0, kmsg.NewPtrDescribeClusterRequest()).Brokers {
			if b.NodeID == 2 {
				port = b.Port
			}
		}
		return port
	}
	eventually(t, "broker 2 to be at the first node's address", func() bool { return strings.HasSuffix(first.Address, fmt.Sprintf(":%d", port())) })
	// It serves as before, under the epoch that it had.
	wantCode(t, "the first", ask[*kmsg.ApiVersionsResponse](dial(t, first.Address), 0, kmsg.NewPtrApiVersionsRequest()).ErrorCode, protocol.None)
	if log := first.Log(); strings.Contains(log, "refused") {
		t.Errorf("the first was disturbed:\n%s", log)
	}
}
