//go:build integration

package quorum

import (
	"slices"
	"strconv"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// mustServe checks that the running voters elect a controller, keep the topic "before" and its
// record, and commit a new topic.
func mustServe(w *harness.World, voters []int, running ...int) {
	w.T.Helper()
	w.Await("an active controller", func() bool { return slices.Contains(running, awaitVoters(w, voters, running...).Leader) })
	w.CreateOn("after", []int32{1})
	w.MustHave("before", []string{"record"})
}

// A node is killed for ever as soon as a command has succeeded. The leader comes first in the IDs
// that change receives, and it returns the new voters and the node to kill.
func TestNodeEndsRightAfterAVoterChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		voters, waiting int
		soak            bool
		change          func(w *harness.World, ids []int) (voters []int, killed int)
	}{
		"the removed leader of two": {voters: 2, change: func(w *harness.World, ids []int) ([]int, int) {
			changeVoter(w, "remove", ids[0], ids...)
			return ids[1:], ids[0]
		}},
		"the removed leader of two through a broker": {voters: 2, soak: true, change: func(w *harness.World, ids []int) ([]int, int) {
			harness.MustRun(w.T, "quorum", "remove", strconv.Itoa(ids[0]), "-b", w.Nodes[0].Address)
			return ids[1:], ids[0]
		}},
		"the leader of two that Kafka's tool removed": {voters: 2, soak: true, change: func(w *harness.World, ids []int) ([]int, int) {
			leader := controllerNode(w, ids[0])
			clustertest.Tool(w.T, "metadata-quorum", "--bootstrap-controller", leader.Controller, "remove-controller", "-i", strconv.Itoa(ids[0]), "-d", leader.Meta("directory.id"))
			return ids[1:], ids[0]
		}},
		"the removed follower of two": {voters: 2, soak: true, change: func(w *harness.World, ids []int) ([]int, int) {
			changeVoter(w, "remove", ids[1], ids...)
			return ids[:1], ids[1]
		}},
		"the removed leader of four with one down": {voters: 4, change: func(w *harness.World, ids []int) ([]int, int) {
			controllerNode(w, ids[3]).Kill()
			changeVoter(w, "remove", ids[0], ids[:3]...)
			return ids[1:], ids[0]
		}},
		"the leader that added a third": {voters: 2, waiting: 1, soak: true, change: func(w *harness.World, ids []int) ([]int, int) {
			changeVoter(w, "add", 103, ids...)
			return append(ids, 103), ids[0]
		}},
		"the added third": {voters: 2, waiting: 1, soak: true, change: func(w *harness.World, ids []int) ([]int, int) {
			changeVoter(w, "add", 103, ids...)
			return append(ids, 103), 103
		}},
		"the leader that replaced a disk": {voters: 3, change: func(w *harness.World, ids []int) ([]int, int) {
			lost := controllerNode(w, ids[2])
			lost.Kill()
			lost.WipeDynamic()
			lost.Restart()
			changeVoter(w, "replace", ids[2], ids[:2]...)
			return ids, ids[0]
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.soak {
				harness.Soak(t)
			}
			t.Parallel()
			w := startVoters(t, c.voters, c.waiting)
			w.CreateOn("before", []int32{1})
			w.Produce("before", "record")
			status := votersStatus(w, 101, 102)
			voters, killed := c.change(w, append([]int{status.Leader}, without(nodeIDs(status.Voters), status.Leader)...))
			controllerNode(w, killed).Kill()
			running := slices.DeleteFunc(slices.Clone(voters), func(id int) bool { return controllerNode(w, id).Exited() })
			mustServe(w, slices.Sorted(slices.Values(voters)), running...)
		})
	}
}

// The leader lists the lost directory as an observer again once it has been replaced, because that
// directory fetched before it became a voter.
func TestRepeatedReplaceKeepsTheNewDirectory(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 2, 1)
	changeVoter(w, "add", 103, 101, 102)
	lost := controllerNode(w, 103)
	lost.Kill()
	lost.WipeDynamic()
	lost.Restart()
	changeVoter(w, "replace", 103, 101, 102)
	out, _, ok := harness.Run(t, "quorum", "replace", "103", "--bootstrap-controller", controllerAddresses(w, []int{101, 102}), "--timeout", "2s")
	voters := votersStatus(w, 101, 102).Voters
	if ok || !slices.ContainsFunc(voters, func(v voterReplica) bool { return v.DirectoryID == lost.Meta("directory.id") }) {
		t.Errorf("the repeated command printed %q, and the voters are %v", out, voters)
	}
}

// Raft knows a voter of a static quorum by its node ID, and an added one by its directory too.
func TestFormerStaticVoterLeadsAfterItIsAddedAgain(t *testing.T) {
	t.Parallel()
	klamm := []harness.Kind{harness.Klamm, harness.Klamm}
	w := startSplit(t, klamm, klamm[:1])
	w.CreateOn("before", []int32{1})
	w.Produce("before", "record")
	harness.MustRun(t, "feature", "upgrade", "kraft.version=1", "--yes", "-b", w.Nodes[0].Address)
	changeVoter(w, "remove", 102, 101, 102)
	changeVoter(w, "add", 102, 101)
	changeVoter(w, "remove", 101, 101, 102)
	controllerNode(w, 101).Kill()
	mustServe(w, []int{102}, 102)
}
