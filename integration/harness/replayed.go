//go:build integration

package harness

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

// AwaitReplayed waits until the running brokers among the nodes have replayed all metadata that is
// committed now. Both klamm and Kafka respond to a change once it is committed, so a broker may
// still return the old state right after the response.
func AwaitReplayed(t *testing.T, nodes []*Node) {
	t.Helper()
	brokers := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return n.Address == "" || !n.runs() })
	if len(brokers) == 0 {
		return
	}
	var highWatermark int64
	askUntil(t, brokers[0], QuorumRequest(protocol.MetadataTopic, 0), func(resp *kmsg.DescribeQuorumResponse) bool {
		if resp.ErrorCode != 0 || len(resp.Topics) != 1 {
			return false
		}
		p := resp.Topics[0].Partitions[0]
		highWatermark = p.HighWatermark // a new controller may have none yet
		return p.ErrorCode == 0 && highWatermark > 0
	})
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "harness", "1"
	for _, n := range brokers {
		askUntil(t, n, versions, func(resp *kmsg.ApiVersionsResponse) bool {
			// A broker reports its metadata offset as the features' epoch.
			return resp.FinalizedFeaturesEpoch >= highWatermark-1
		})
	}
}

// askUntil repeats a request to one broker until awaited accepts the response.
func askUntil[R kmsg.Response](t *testing.T, n *Node, req kmsg.Request, awaited func(R) bool) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Address), kgo.DisableClientMetrics())
	check.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	var last string
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		resp, err := client.SeedBrokers()[0].Request(ctx, req)
		if err == nil && awaited(resp.(R)) {
			return
		}
		last = fmt.Sprintf("%+v, %v", resp, err)
	}
	t.Fatalf("%s at %s is not answered as awaited after %v: %s", kmsg.NameForKey(req.Key()), n.Address, startTimeout, last)
}
