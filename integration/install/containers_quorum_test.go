//go:build integration

package install

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

func TestQuorumSurvivesFailoverVoterChangesAndRestart(t *testing.T) {
	w := start(t, harness.Containers{Voters: 3, Observers: 1})
	w.awaitAdvertised(1, 2, 3)
	w.CreateOn("t", []int32{1, 2, 3})
	w.Produce("t", "first")

	old := w.active()
	w.Node(old).Kill()
	w.Produce("t", "after the failover")
	w.Node(old).Restart()

	bootstrap := w.ports.Controller[4].Address
	harness.MustRun(t, "quorum", "add", "4", "--bootstrap-controller", bootstrap)
	harness.MustRun(t, "quorum", "remove", "1", "--bootstrap-controller", bootstrap)
	w.awaitAdvertised(2, 3, 4)

	clustertest.Kill(w.Nodes...)
	w.Restart()
	w.awaitAdvertised(2, 3, 4)
	w.MustHave("t", []string{"first", "after the failover"})
}

func TestLoneControllerPublishesAdvertisedAddress(t *testing.T) {
	for name, static := range map[string]bool{"static": true, "standalone": false} {
		t.Run(name, func(t *testing.T) {
			start(t, harness.Containers{Voters: 1, Static: static}).awaitAdvertised(1)
		})
	}
}

func TestUpgradeRepairsWildcardVoterAddresses(t *testing.T) {
	w := format(t, harness.Containers{Voters: 3, Binary: harness.Released(t)})
	for _, n := range w.Nodes {
		n.Launch()
	}
	// The released version does this by itself, but how far it gets depends on timing.
	w.Await("wildcard addresses for all voters", func() bool {
		q := w.quorum()
		p := q.Topics[0].Partitions[0]
		i := slices.IndexFunc(q.Nodes, func(n kmsg.DescribeQuorumResponseNode) bool { return n.Listeners[0].Host != "0.0.0.0" })
		if i < 0 {
			return true
		}
		req := kmsg.NewPtrUpdateRaftVoterRequest()
		req.CurrentLeaderEpoch, req.VoterID, req.VoterDirectoryID = p.LeaderEpoch, p.CurrentVoters[i].ReplicaID, p.CurrentVoters[i].ReplicaDirectoryID
		req.KRaftVersionFeature.MaxSupportedVersion = 1
		req.Listeners = []kmsg.UpdateRaftVoterRequestListener{{Name: "CONTROLLER", Host: "0.0.0.0", Port: harness.ControllerPort}}
		ask[*kmsg.UpdateRaftVoterResponse](w.Node(p.LeaderID), req)
		return false
	})
	clustertest.Kill(w.Nodes...)
	for _, n := range w.Nodes {
		n.Use(harness.Binary(t))
		n.Launch()
	}
	w.awaitAdvertised(1, 2, 3)
	for _, n := range w.Nodes {
		n.Await()
	}
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
}

func TestSecondStandaloneVoterDoesNotServe(t *testing.T) {
	const refusal = "Serving would split the cluster"
	w := format(t, harness.Containers{Voters: 1, Observers: 1})
	for _, n := range w.Nodes {
		n.Configure("listeners=PLAINTEXT://" + n.Address + ",CONTROLLER://" + n.Controller)
		n.WipeStandalone()
	}
	w.Node(1).Restart()
	if log := w.Node(2).Refuses("another quorum has its cluster id"); !strings.Contains(log, refusal) {
		t.Fatalf("node 2 logged:\n%s", log)
	}

	// If the other quorum is out of reach at the start, the node stops when it appears.
	first, second := w.ports.Controller[1], w.ports.Controller[2]
	w.Node(1).Stop()
	first.RouteTo(second)
	w.Node(1).Configure("controller.quorum.bootstrap.servers=" + w.Node(1).Controller)
	w.Node(1).Restart()
	w.Node(2).Restart()
	before := len(w.Node(2).Log())
	first.RouteTo(first)
	w.Await("node 2 to stop", func() bool { return strings.Contains(w.Node(2).Log()[before:], refusal) })
	if id := w.active(); id != 1 {
		t.Errorf("node %d is the active controller", id)
	}
}

func TestCleanSurvivorLeadsAfterRecovery(t *testing.T) {
	w := start(t, harness.Containers{Voters: 3})
	w.CreateOn("t", []int32{1, 2, 3})
	w.AwaitISR("t", 1, 2, 3)
	w.Produce("t", "kept")
	w.Node(2).Kill()
	w.Node(3).Kill()
	// While node 1 still leads, it would log its own controlled shutdown, which hands the
	// partition over, and the recovery would commit that.
	w.Await("node 1 to notice the loss of the quorum", func() bool {
		resp, ok := ask[*kmsg.DescribeQuorumResponse](w.Node(1), harness.QuorumRequest(protocol.MetadataTopic, 0))
		return ok && resp.Topics[0].Partitions[0].ErrorCode != 0
	})
	w.Node(1).Stop()
	harness.MustRun(t, "metadata", "recover", "--yes", w.Node(1).Data())
	w.Node(1).Restart()
	w.AwaitISR("t", 1)
	w.MustHave("t", []string{"kept"})
}

func TestVoterLagIsCountedInRecords(t *testing.T) {
	w := start(t, harness.Containers{Voters: 3})
	down := w.Others(w.active())[0]
	w.Node(down).Kill()
	const records = 2000
	w.setQuotas(records, 1)
	p := w.quorum().Topics[0].Partitions[0]
	i := slices.IndexFunc(p.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return v.ReplicaID == down })
	if lag := p.HighWatermark - p.CurrentVoters[i].LogEndOffset; lag < records {
		t.Errorf("the lag is %d, want at least %d", lag, records)
	}
}
