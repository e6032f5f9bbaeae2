//go:build integration

package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// TestQuorum compares how the leader and a follower of three voters describe the quorum, and which
// APIs they serve.
func TestQuorum(t *testing.T) {
	t.Parallel()
	w := newRecorder(t, harness.StartCluster(t, 3, settings...))
	w.until("a cluster", all(fenced(1, false), fenced(2, false), fenced(3, false), func(img *metadata.Image) bool {
		return len(slices.Collect(img.Controllers())) == 3
	}))
	leader := w.leader()
	other := leader%3 + 1
	w.names[fmt.Sprintf("LeaderID=%d", leader)] = "LeaderID=<leader>"
	w.names[fmt.Sprintf("be node %d.", leader)] = "be node <leader>."
	w.part("the quorum", func() {
		w.ask(w.broker(1), "described", harness.QuorumRequest(protocol.MetadataTopic, 0))
		w.ask(w.controller(leader), "described by the leader", harness.QuorumRequest(protocol.MetadataTopic, 0))
		w.ask(w.controller(leader), "another partition", harness.QuorumRequest(protocol.MetadataTopic, 1))
		w.ask(w.controller(leader), "another topic", harness.QuorumRequest("t", 0))
	})
	w.part("the quorum, described by another", func() {
		w.ask(w.controller(other), "described", harness.QuorumRequest(protocol.MetadataTopic, 0))
	})
	w.part("the cluster", func() {
		for _, endpoints := range []int8{1, 2, 7} {
			req := &kmsg.DescribeClusterRequest{EndpointType: endpoints}
			w.ask(w.broker(1), fmt.Sprintf("endpoints of type %d", endpoints), req)
			w.ask(w.controller(leader), fmt.Sprintf("endpoints of type %d", endpoints), req)
		}
	})
	w.part("requests to a controller that does not lead", func() {
		to := w.controller(other)
		w.ask(to, "create", requests.CreateTopics(topic("n", "1")))
		w.ask(to, "delete", requests.DeleteTopics("n"))
		w.ask(to, "grow", grow("n 2"))
		w.ask(to, "move", move("n 0 1"))
		w.ask(to, "moves", moves())
		w.ask(to, "elect", elect(preferred, "n 0"))
		w.ask(to, "configs", requests.AlterConfigs(requests.Changes(ofTopic, "n", "retention.ms=1")))
		w.ask(to, "configs", replace(ofTopic, "n", "retention.ms=1"))
		w.ask(to, "features", features(up, "transaction.version=1"))
		w.ask(to, "quotas", quotas(harness.Quota("user=ann", "producer_byte_rate=1")))
		w.ask(to, "credentials", scram("ann 1 4096"))
		w.ask(to, "access", permit(requests.Allow(kmsg.ACLResourceTypeTopic, "t", "User:ann", kmsg.ACLOperationRead)))
		w.ask(to, "no access", forbid("User:ann"))
		w.ask(to, "unregister a broker", unregister(9))
		ids := &kmsg.AllocateProducerIDsRequest{BrokerID: 1, BrokerEpoch: w.epoch(1)}
		w.ask(to, "producer ids", ids)
		w.ask(to, "heartbeat", &kmsg.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: w.epoch(1)})
		w.ask(to, "registration", w.registration(9))
		w.ask(to, "directories", &kmsg.AssignReplicasToDirsRequest{BrokerID: 1, BrokerEpoch: w.epoch(1)})
		w.ask(to, "in-sync sets", &kmsg.AlterPartitionRequest{BrokerID: 1, BrokerEpoch: w.epoch(1)})
	})
	w.part("what a controller serves", func() { w.served(w.controller(leader)) })
	compare(t, "quorum", w.out.String())
}

// leader waits for a leader that the voters agree on.
func (w *recorder) leader() (id int32) {
	w.t.Helper()
	check.Eventually(w.t, decisionPatience, "a leader that all voters follow", func() bool {
		resp, err := w.send(w.broker(1), newest, harness.QuorumRequest(protocol.MetadataTopic, 0))
		if err != nil || len(resp.(*kmsg.DescribeQuorumResponse).Topics) == 0 {
			return false
		}
		p := resp.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0]
		id = p.LeaderID
		return p.ErrorCode == 0 && len(p.CurrentVoters) == 3 &&
			!slices.ContainsFunc(p.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return v.LogEndOffset < 0 })
	})
	return id
}

// served adds the APIs and features that a listener advertises to the transcript.
func (w *recorder) served(by string) {
	w.t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "decisions", "1"
	resp, err := w.send(by, 4, req)
	check.NoError(w.t, err)
	versions := resp.(*kmsg.ApiVersionsResponse)
	slices.SortFunc(versions.ApiKeys, func(a, b kmsg.ApiVersionsResponseApiKey) int { return int(a.ApiKey) - int(b.ApiKey) })
	var lines []string
	for _, api := range versions.ApiKeys {
		lines = append(lines, fmt.Sprintf("%s %d-%d\n", kmsg.NameForKey(api.ApiKey), api.MinVersion, api.MaxVersion))
	}
	for _, f := range versions.SupportedFeatures {
		lines = append(lines, fmt.Sprintf("supports %s %d-%d\n", f.Name, f.MinVersion, f.MaxVersion))
	}
	for _, f := range versions.FinalizedFeatures {
		lines = append(lines, fmt.Sprintf("finalized %s %d-%d\n", f.Name, f.MinVersionLevel, f.MaxVersionLevel))
	}
	slices.SortFunc(lines[len(versions.ApiKeys):], strings.Compare)
	for _, line := range lines {
		w.out.WriteString(line)
	}
}
