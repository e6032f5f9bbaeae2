//go:build integration

package quorum

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

// A controller of another cluster tries to be a peer. Both sides log the mismatch of the cluster
// IDs and keep running.
func TestAnotherCluster(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 1, 0)
	ours := controllerNode(w, 101)
	nodelog.Expect(t, nodelog.RefusedRaft, nodelog.RefusedInquiry)
	const other = "YW5vdGhlci1jbHVzdGVyLWlk"
	foreign := harness.Foreign(t, other, 104, func(own string) string {
		return "101@" + ours.Controller + ":" + ours.Meta("directory.id") + ",104@" + own + ":" + protocol.NewUUID().String()
	})
	for _, n := range []*harness.Node{ours, foreign} {
		w.Logged(n, `to cluster \"`+other+`\"`)
		w.Logged(n, `to cluster \"`+ours.Meta("cluster.id")+`\"`)
	}
	if q := votersStatus(w, 101); q.Leader != 101 || !slices.Equal(nodeIDs(q.Voters), []int{101}) || len(nodeIDs(q.Observers)) != 1 {
		t.Errorf("%+v", q)
	}
	startLoad(w).end()
}

// A static quorum becomes dynamic while it runs. A voter's lost disk can then be replaced.
func TestStaticBecomesDynamic(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, make([]harness.Kind, 3), make([]harness.Kind, 1), "offsets.topic.replication.factor=1")
	w := harness.NewWorld(t, c)
	l := startLoad(w)
	all := []int{101, 102, 103}
	_, errOut, ok := harness.Run(t, "quorum", "remove", "103", "--bootstrap-controller", controllerAddresses(w, all))
	if ok || !strings.Contains(errOut, "kraft.version=1") {
		t.Errorf("a voter of a static quorum was removed: %s", errOut)
	}
	out := clustertest.Tool(w.T, "java", "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", w.Nodes[0].Address, "upgrade", "--feature", "kraft.version=1")
	if !strings.Contains(out, "kraft.version was upgraded to 1") {
		t.Fatal(out)
	}
	haveTheirDirectories := func(voters []voterReplica) {
		t.Helper()
		for _, v := range voters {
			if directory := controllerNode(w, v.Node).Meta("directory.id"); v.DirectoryID != directory {
				t.Errorf("voter %+v has directory %s", v, directory)
			}
		}
	}
	q := awaitVoters(w, all, all...)
	haveTheirDirectories(q.Voters)
	l.goesOn()
	for _, id := range all { // each restarts on its own directory
		controllerNode(w, id).Stop()
		controllerNode(w, id).Restart()
		l.goesOn()
	}
	q = awaitVoters(w, all, all...)
	lost := without(all, q.Leader)[0]
	left := without(all, lost)
	n := controllerNode(w, lost)
	n.Kill()
	n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+controllerAddresses(w, all))
	n.WipeDynamic()
	n.Restart()
	changeVoter(w, "replace", lost, left...)
	q = awaitVoters(w, all, all...)
	haveTheirDirectories(q.Voters)
	controllerNode(w, q.Leader).Kill()
	l.goesOn()
	l.end()
	controllerNode(w, q.Leader).Restart()
	w.SameMetadata(w.Controllers...)
}

// With controller.quorum.auto.join.enable, controllers join without a command, also with a new
// disk. A controller with a new address announces it.
func TestAutoJoin(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 1, 2, "controller.quorum.auto.join.enable=true")
	all := []int{101, 102, 103}
	q := awaitVoters(w, all, 101)
	lost := without(all[1:], q.Leader)[0]
	left := without(all, lost)
	n := controllerNode(w, lost)
	n.Kill()
	n.WipeDynamic()
	n.Restart()
	w.Await("the new disk to vote", func() bool {
		return slices.ContainsFunc(votersStatus(w, left...).Voters, func(v voterReplica) bool {
			return v.Node == lost && v.DirectoryID == n.Meta("directory.id")
		})
	})

	n.Stop()
	n.Move()
	n.Restart()
	w.Await("the new address to be known", func() bool {
		out := harness.MustRun(t, "quorum", "status", "--bootstrap-controller", controllerAddresses(w, left))
		return strings.Contains(out, "CONTROLLER://"+n.Controller)
	})
	// The others reach it there: two of three are enough.
	leader := votersStatus(w, left...).Leader
	other := left[0] + left[1] - leader
	controllerNode(w, other).Kill()
	l := startLoad(w)
	l.goesOn()
	l.end()
	if out := strconv.Itoa(votersStatus(w, lost, leader).Leader); out == "-1" {
		t.Error("nobody leads")
	}
}

// A lost disk is formatted with the original command, and so with the same directory ID. The node
// must not act as the old voter, because its votes and records are gone.
func TestWipedByTheSameCommand(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 0)
	all := []int{101, 102, 103}
	q := votersStatus(w, all...)
	lost := without(all, q.Leader)[0]
	left := without(all, lost)
	n := controllerNode(w, lost)
	directory := n.Meta("directory.id")
	n.Kill()
	n.WipeAlike()
	if got := n.Meta("directory.id"); got != directory {
		t.Fatalf("directory %s, before %s", got, directory)
	}
	n.Restart()
	for _, at := range []*harness.Node{n, controllerNode(w, q.Leader)} {
		w.Logged(at, "a wiped disk may not take a voter's place")
	}
	// A majority needs two of three voters, and this node does not count.
	other := left[0] + left[1] - q.Leader
	controllerNode(w, other).Kill()
	w.Await("nobody to lead", func() bool {
		_, _, ok := harness.Run(t, "quorum", "status", "--bootstrap-controller", controllerAddresses(w, all), "--timeout", "1s")
		return !ok
	})
	controllerNode(w, other).Restart()
	awaitVoters(w, all, left...)
	n.Stop()
	n.WipeDynamic()
	n.Restart()
	changeVoter(w, "replace", lost, left...)
	awaitVoters(w, all, all...)
	w.SameMetadata(w.Controllers...)
}
