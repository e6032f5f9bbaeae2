//go:build integration

package harness

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/watchdog"
	"github.com/klamm/klamm/protocol"
)

// metadataChanges are the requests whose effect a broker learns from the metadata log.
var metadataChanges = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterPartitionAssignments, kmsg.ElectLeaders,
	kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterClientQuotas, kmsg.UpdateFeatures,
	kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials,
	kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
}

func (w *World) awaitChange(req kmsg.Request) {
	w.T.Helper()
	if slices.Contains(metadataChanges, kmsg.Key(req.Key())) {
		w.maybeAwaitReplayed()
	}
}

// maybeAwaitReplayed does nothing after a fault, because a running broker may then be paused or cut off.
func (w *World) maybeAwaitReplayed() {
	w.T.Helper()
	if nodelog.HasFaulted(w.T) {
		return
	}
	// The world's client has the credentials, and opens few connections that the test could notice.
	var brokers []kmsg.Requestor
	for _, n := range runningBrokers(w.Nodes) {
		brokers = append(brokers, w.Client.Broker(int(n.id)))
	}
	awaitReplayed(w.T, brokers)
}

// AwaitReplayed waits until the running brokers among the nodes have replayed all metadata that is
// committed now. Both klamm and Kafka respond to a change once it is committed, so a broker may
// still return the old state right after the response. Ask waits by itself until the first fault.
func AwaitReplayed(t *testing.T, nodes []*Node) {
	t.Helper()
	var brokers []kmsg.Requestor
	for _, n := range runningBrokers(nodes) {
		client, err := kgo.NewClient(kgo.SeedBrokers(n.Address), kgo.DisableClientMetrics())
		check.NoError(t, err)
		defer client.Close()
		brokers = append(brokers, client.SeedBrokers()[0])
	}
	awaitReplayed(t, brokers)
}

// runningBrokers omits the brokers that use ZooKeeper, and so have no metadata log.
func runningBrokers(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool {
		isRunning := n.shared || n.runs()
		return n.Address == "" || !isRunning || n.usesZooKeeper()
	})
}

func (n *Node) usesZooKeeper() bool {
	isOldKafka := n.Kind == Kafka39 || n.Kind == kafka21
	return isOldKafka && bytes.Contains(check.ReadFile(n.t, n.Config()), []byte("zookeeper.connect="))
}

func awaitReplayed(t *testing.T, brokers []kmsg.Requestor) {
	t.Helper()
	if len(brokers) == 0 {
		return
	}
	var highWatermark int64
	askUntil(t, brokers[0], QuorumRequest(protocol.MetadataTopic, 0), func(resp *kmsg.DescribeQuorumResponse) bool {
		if protocol.Error(resp.ErrorCode) == protocol.ErrClusterAuthorizationFailed {
			t.Log("the client may not describe the cluster, so the test does not wait until the brokers have replayed the change")
			return true
		}
		if resp.ErrorCode != 0 || len(resp.Topics) != 1 {
			return false
		}
		p := resp.Topics[0].Partitions[0]
		highWatermark = p.HighWatermark // a new controller may have none yet
		return p.ErrorCode == 0 && highWatermark > 0
	})
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "harness", "1"
	for _, broker := range brokers {
		askUntil(t, broker, versions, func(resp *kmsg.ApiVersionsResponse) bool {
			// A broker reports its metadata offset as the features' epoch.
			return resp.FinalizedFeaturesEpoch >= highWatermark-1
		})
	}
}

// askUntil repeats a request to one broker until awaited accepts the response.
func askUntil[R kmsg.Response](t *testing.T, broker kmsg.Requestor, req kmsg.Request, awaited func(R) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(watchdog.Context(t), startTimeout)
	defer cancel()
	var last string
	isAwaited := func() bool {
		resp, err := broker.Request(ctx, req)
		if ctx.Err() == nil {
			last = fmt.Sprintf("%+v, %v", resp, err)
		}
		return err == nil && awaited(resp.(R))
	}
	if !check.Poll(t, startTimeout, time.Millisecond, isAwaited) {
		t.Fatalf("a broker has not replayed the metadata within %v; its last response to %s: %s", startTimeout, kmsg.NameForKey(req.Key()), last)
	}
}
