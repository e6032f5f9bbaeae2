//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestPartitionsAreResizedMovedAndElected(t *testing.T) {
	s := startRacks(t, "aab", "auto.leader.rebalance.enable=false")
	s.CreateOn("t", []int32{1})
	s.Produce("t", "x")
	s.expect(1, "topic alter t -r 4 --yes", "t-0 cannot have 4 replicas")
	s.expect(0, "topic alter t -r 2 --yes", "t 0 1 1,3 ", "completed 1 reassignment(s)")
	s.expect(1, "partition move t/0 --to 2 --yes", "needs as many brokers")
	s.expect(1, "partition move t/0 --to 2,9 --yes", "has no broker 9")
	s.expect(0, "partition move t-0 --to 2,1 --yes", "1 rack(s) instead of 2")
	s.Await("broker 2 to lead", func() bool { return s.Partitions("t")[0].Leader == 2 })
	s.Move("t", []int32{1, 2})
	s.await(0, "partition elect t --dry-run", "t 0 2 1 -\n")
	s.await(0, "partition elect --all --yes", "leaders of 1 partition(s)")
	s.expect(0, "topic alter t -r 1 --yes")
	s.awaitReplicas("t", 1, 0, 0)
	s.awaitNoThrottle("t")
	s.prints("topic consume t -e", "x\n")
}

func TestCancellationKeepsAnInSyncReplica(t *testing.T) {
	s := startRacks(t, "aaa", "min.insync.replicas=1")
	s.CreateOn("t", []int32{1})
	s.typing(strings.Repeat(strings.Repeat("x", 50_000)+"\n", 400)).expect(0, "topic produce t")
	slow := s.command("partition move t/0 --to 2 --throttle 1kB --yes")
	check.NoError(t, slow.Start())
	s.await(0, "reassign status", "\nt 0 1 2 ", " MiB ")
	check.NoError(t, slow.Process.Kill())
	_ = slow.Wait() // it was killed
	s.CreateOn("other", []int32{1, 2})
	s.await(0, "partition move other/0 --to 1,3 --dry-run", "1 other reassignment(s) are in progress")
	s.expect(0, "partition move other/0 --to 2,1 --yes")
	s.expect(0, "reassign status", "broker 2 has a follower throttle of 1000 bytes/s")
	s.await(1, "reassign cancel t/0", "t 0 2 1 1 2\n", "nothing was changed")
	s.expect(0, "reassign cancel --all --yes", "cancelled 1 reassignment(s)", "removed all replication throttles")
	s.awaitReplicas("t", 1, 0, 0)
	s.awaitNoThrottle("t")
	s.expect(1, "reassign cancel t --yes", "has no reassignment in progress")

	// Broker 2 ends up with the last copy, while the reassignment waits for broker 3.
	s.CreateOn("last", []int32{1})
	s.SetTopicConfigs("last", "unclean.leader.election.enable=true")
	s.Node(3).Stop()
	s.Move("last", []int32{2, 3})
	s.AwaitISR("last", 1, 2)
	s.Node(1).Stop()
	s.AwaitISR("last", 2)
	s.expect(1, "reassign cancel last/0 --yes", "none of which is in sync")
}

func TestDecommissionRemovesTheVoteOfAStoppedNode(t *testing.T) {
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	c := harness.StartCluster(t, 3, "broker.heartbeat.interval.ms=500")
	s := newShell(harness.NewWorld(t, c))
	s.await(0, "broker decommission 3 --dry-run", "node 3 is a voter of a static quorum")
	s.await(0, "feature upgrade kraft.version=1 --yes")
	s.await(0, "quorum remove controllers/3 --dry-run", "removal of voter 3")
	s.await(0, "broker decommission 2 3 --dry-run", "are no majority; run klamm cluster quorum remove 2")
	s.await(0, "broker decommission 3 --yes", "keeps its vote while it runs")
	s.await(0, "broker list", " cordoned 0 0 B")
	c.Node(3).Stop()
	s.await(0, "broker decommission 3 --dry-run", "node 3 is a voter and down")
	if r := s.run("broker decommission 3 --yes"); r.code != 0 || !r.has("removed the vote of node 3", "unregistered broker 3") || r.has("warning") {
		t.Fatal(r.stdout + r.stderr)
	}
	if q := decode[admin.Quorum](s, "quorum status"); q.IsVoter(3) {
		t.Errorf("the voters are %+v", q.Voters)
	}
}
