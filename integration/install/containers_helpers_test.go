//go:build integration

package install

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

type mappedCluster struct {
	*harness.World
	ports harness.Ports
}

func format(t *testing.T, c harness.Containers) *mappedCluster {
	t.Helper()
	t.Parallel()
	if c.Settings == nil {
		c.Settings = []string{"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300"}
	}
	cluster, ports := c.Format(t)
	w := &mappedCluster{harness.NewWorld(t, cluster, kgo.MetadataMinAge(100*time.Millisecond)), ports}
	w.Patience, w.Pause = time.Minute, 50*time.Millisecond
	return w
}

func start(t *testing.T, c harness.Containers) *mappedCluster {
	t.Helper()
	w := format(t, c)
	w.Restart()
	return w
}

// ask sends one request to a node's controller listener, bypassing its mapping.
func ask[R kmsg.Response](n *harness.Node, req kmsg.Request) (resp R, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	conn, err := client.Dial(ctx, n.Controller, client.Config{})
	if err != nil {
		return resp, false
	}
	defer conn.Close()
	r, _ := conn.Request(ctx, req)
	resp, ok = r.(R)
	return resp, ok
}

// quorum waits for an active controller and returns its DescribeQuorum response.
func (w *mappedCluster) quorum() (resp *kmsg.DescribeQuorumResponse) {
	w.T.Helper()
	w.Await("an active controller", func() bool {
		return slices.ContainsFunc(w.Nodes, func(n *harness.Node) (ok bool) {
			resp, ok = ask[*kmsg.DescribeQuorumResponse](n, harness.QuorumRequest(protocol.MetadataTopic, 0))
			return ok && resp.Topics[0].Partitions[0].ErrorCode == 0
		})
	})
	return resp
}

func (w *mappedCluster) active() int32 { return w.quorum().Topics[0].Partitions[0].LeaderID }

// awaitAdvertised waits until exactly these nodes vote, and DescribeQuorum and
// DescribeCluster both return their advertised addresses.
func (w *mappedCluster) awaitAdvertised(ids ...int32) {
	w.T.Helper()
	want := make(map[int32]string)
	for _, id := range ids {
		want[id] = w.ports.Controller[id].Address
	}
	w.Await(fmt.Sprint("voters at ", want), func() bool {
		voters, registered := make(map[int32]string), make(map[int32]string)
		for _, n := range w.quorum().Nodes {
			for _, l := range n.Listeners {
				voters[n.NodeID] = fmt.Sprintf("%s:%d", l.Host, l.Port)
			}
		}
		cluster, ok := ask[*kmsg.DescribeClusterResponse](w.Node(ids[0]), &kmsg.DescribeClusterRequest{EndpointType: 2})
		if !ok {
			return false
		}
		for _, b := range cluster.Brokers {
			if slices.Contains(ids, b.NodeID) {
				registered[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
			}
		}
		return maps.Equal(voters, want) && maps.Equal(registered, want)
	})
}

// setQuotas commits count records of about size bytes each, in one request.
func (w *mappedCluster) setQuotas(count, size int) {
	w.T.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	for i := range count {
		req.Entries = append(req.Entries, harness.Quota(fmt.Sprint("user=", strings.Repeat("u", size), i), "producer_byte_rate=1000"))
	}
	w.Await("the quotas to be set", func() bool {
		resp, ok := ask[*kmsg.AlterClientQuotasResponse](w.Node(w.active()), req)
		return ok && resp.Entries[0].ErrorCode == 0
	})
}
