//go:build integration

package failover

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func TestIntactReplicasOutliveTheLastLeadersLoss(t *testing.T) {
	t.Parallel()
	kill, stop := (*harness.Node).Kill, (*harness.Node).Stop
	for _, fault := range []struct {
		name   string
		inGate bool
		end    func(*harness.Node)
		damage func(t *testing.T, n *harness.Node)
	}{
		{"replaced disk after a crash", true, kill, func(_ *testing.T, n *harness.Node) { n.Wipe() }},
		{"missing directory after a clean shutdown", true, stop, removePartition},
		{"missing directory after a crash", false, kill, removePartition},
		{"changed first batch", false, kill, func(_ *testing.T, n *harness.Node) { n.FlipBit(n.Segments(topic, 0)[0], 70) }},
		{"changed last batch", false, kill, func(_ *testing.T, n *harness.Node) { n.FlipBit(n.Segments(topic, 0)[0], -2) }},
		{"shortened segment", false, kill, func(t *testing.T, n *harness.Node) { check.NoError(t, os.Truncate(n.Segments(topic, 0)[0], 100)) }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			if !fault.inGate {
				harness.Soak(t)
			}
			t.Parallel()
			c := startWithTopic(t, harness.Klamm, 3, "min.insync.replicas=2")
			c.endInTurn(kill, 3, 2)
			c.endInTurn(fault.end, 1)
			fault.damage(t, c.Node(1))
			for _, id := range []int32{2, 3, 1} {
				c.Node(id).Restart()
			}
			c.AwaitISR(topic, 1, 2, 3)
			if end := c.Count(topic); end != int64(len(c.values)) {
				t.Fatalf("the partition has %d of %d records", end, len(c.values))
			}
			c.MustHave(topic, c.values)
			if losses := c.losses(1); len(losses) > 0 {
				t.Errorf("nothing was lost, but the cluster lists %+v", losses)
			}
		})
	}
}

func TestWholeLastLeaderDoesNotWaitForTheOthers(t *testing.T) {
	t.Parallel()
	c := startWithTopic(t, harness.Klamm, 3, "min.insync.replicas=2")
	c.endInTurn((*harness.Node).Kill, 3, 2, 1)
	c.Node(1).Restart()
	c.AwaitISR(topic, 1)
	contains(t, "the explanation", c.explain(), "its log is whole and ends at offset 10")
	c.Node(2).Restart()
	c.AwaitISR(topic, 1, 2)
	c.MustHave(topic, c.values)
}

func TestRestartOfAllNodesIsNoLoss(t *testing.T) {
	t.Parallel()
	c := harness.NewWorld(t, harness.StartCluster(t, 3, "min.insync.replicas=2"))
	c.CreateOn(topic, []int32{1, 2, 3}, []int32{2, 3, 1})
	c.AwaitISR(topic, 1, 2, 3)
	c.Produce(topic, "a", "b", "c")
	clustertest.Kill(c.Nodes...)
	c.Restart()
	c.AwaitISR(topic, 1, 2, 3)
	c.MustHave(topic, []string{"a", "b", "c"})
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.Log()) {
			if strings.Contains(line, `"level":"error"`) || strings.Contains(line, "unclean leader election") {
				t.Errorf("a node logs %s", line)
			}
		}
	}
}

func TestOnlyReplicaOnANewDiskIsListedAsALoss(t *testing.T) {
	t.Parallel()
	c := startWithTopic(t, harness.Klamm, 1)
	c.endInTurn((*harness.Node).Stop, 1)
	c.Node(1).Wipe()
	c.Node(1).Restart()
	c.AwaitISR(topic, 1)
	directory := c.Node(1).Meta("directory.id")
	explanation := c.explain()
	contains(t, "the explanation", explanation, "broker 1: its log is in the new directory "+directory)
	if strings.Contains(explanation, "ANONYMOUS") {
		t.Errorf("the election is attributed to a user:\n%s", explanation)
	}
	contains(t, "the loss", c.awaitLoss(1, 0).Reason, directory)

	c.Node(1).Stop()
	c.Node(1).Restart()
	c.expect(1, "cluster health", false, "t-0 may have lost records")
	c.expect(1, "partition acknowledge t/0", false, "nothing was changed")
	c.expect(1, "partition acknowledge t/1 --yes", false, "no such loss")
	c.expect(1, "partition acknowledge t-0 --yes", true, "acknowledged 1 loss")
	c.expect(1, "cluster health", true)
}

func TestOnlyReplicaRestoredFromAnOldCopyIsListedAsALoss(t *testing.T) {
	t.Parallel()
	c := startWithTopic(t, harness.Klamm, 1)
	n, backup := c.Node(1), t.TempDir()
	c.endInTurn((*harness.Node).Stop, 1)
	check.NoError(t, os.CopyFS(backup, os.DirFS(n.Data())))
	n.Restart()
	c.AwaitISR(topic, 1)
	c.write(5)
	c.expect(1, "cluster health", true)

	c.endInTurn((*harness.Node).Stop, 1)
	check.NoError(t, os.RemoveAll(n.Data()))
	check.NoError(t, os.CopyFS(n.Data(), os.DirFS(backup)))
	n.Restart()
	contains(t, "the loss", c.awaitLoss(1, 0).Reason, "old copy")
	c.expect(1, "cluster health", false, "t-0 may have lost records from offset 10")
}
