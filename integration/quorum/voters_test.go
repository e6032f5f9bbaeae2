//go:build integration

package quorum

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// The quorum grows from one voter to three and five, and shrinks to three by removing active
// controllers, while topics are created and records written.
func TestGrowAndShrink(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 1, 4)
	l := startLoad(w)
	l.goesOn()
	for _, id := range []int{102, 103} {
		changeVoter(w, "add", id, 101)
		l.goesOn()
	}
	awaitVoters(w, []int{101, 102, 103}, 101)
	for _, id := range []int{104, 105} { // by Kafka's tool
		out := quorumTool(w, "--command-config", controllerNode(w, id).Config(), "add-controller")
		if !strings.Contains(out, "Added controller "+strconv.Itoa(id)) {
			t.Error(out)
		}
		l.goesOn()
	}
	five := []int{101, 102, 103, 104, 105}
	q := awaitVoters(w, five, 101)
	left := five
	for range 2 { // the active one each time
		left = without(left, q.Leader)
		out := quorumTool(w, "remove-controller", "-i", strconv.Itoa(q.Leader), "-d", controllerNode(w, q.Leader).Meta("directory.id"))
		if !strings.Contains(out, "Removed KRaft controller "+strconv.Itoa(q.Leader)) {
			t.Error(out)
		}
		l.goesOn()
		before := q
		q = awaitVoters(w, left, left...)
		if q.Leader == before.Leader || q.Epoch <= before.Epoch {
			t.Errorf("controller %d leads in epoch %d, after %d in epoch %d", q.Leader, q.Epoch, before.Leader, before.Epoch)
		}
	}
	l.goesOn()
	l.end()
	w.SameMetadata(append(slices.Clone(w.Controllers), w.Nodes...)...)
	history := harness.MustRun(t, "metadata", "history", w.Nodes[0].Data(), "voters")
	if strings.Count(history, "AddRaftVoter by User:ANONYMOUS from 127.0.0.1") != 4 || strings.Count(history, "RemoveRaftVoter by User:ANONYMOUS from 127.0.0.1") != 2 {
		t.Errorf("the history does not name who changed the voters:\n%s", history)
	}
	// The removed voters continue as observers.
	w.Await("the removed to be observers", func() bool {
		observers := nodeIDs(votersStatus(w, left...).Observers)
		return !slices.ContainsFunc(five, func(id int) bool { return !slices.Contains(left, id) && !slices.Contains(observers, id) })
	})
	// With three voters, one may fail.
	controllerNode(w, q.Leader).Kill()
	others := without(left, q.Leader)
	w.Await("another controller", func() bool { return votersStatus(w, others...).Leader != q.Leader })
}

// The active controller removes itself: another leads, in a later epoch (B059 of
// package regressions).
func TestRemoveTheActive(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 0)
	all := []int{101, 102, 103}
	before := votersStatus(w, all...)
	began := time.Now()
	changeVoter(w, "remove", before.Leader, all...)
	left := without(all, before.Leader)
	q := awaitVoters(w, left, left...)
	t.Logf("controller %d leads in epoch %d after %v", q.Leader, q.Epoch, time.Since(began).Round(time.Millisecond))
	if q.Leader == before.Leader || q.Epoch <= before.Epoch {
		t.Errorf("controller %d leads in epoch %d, after %d in epoch %d", q.Leader, q.Epoch, before.Leader, before.Epoch)
	}
	observes := func() bool { return slices.Contains(nodeIDs(votersStatus(w, left...).Observers), before.Leader) }
	w.Await("the removed to be an observer", observes)
	w.SameMetadata(w.Controllers...)
	// It is still an observer after a restart. The two remaining voters are both needed.
	controllerNode(w, before.Leader).Stop()
	controllerNode(w, before.Leader).Restart()
	w.Await("the removed to be an observer again", observes)
	other := left[0] + left[1] - q.Leader
	controllerNode(w, other).Kill()
	w.Await("the leader to resign", func() bool {
		_, _, ok := harness.Run(t, "quorum", "status", "--bootstrap-controller", controllerAddresses(w, left), "--timeout", "1s")
		return !ok
	})
	controllerNode(w, other).Restart()
	awaitVoters(w, left, left...)
	// And it can come back.
	changeVoter(w, "add", before.Leader, left...)
	awaitVoters(w, all, all...)
	w.SameMetadata(w.Controllers...)
}

// A voter is removed while it is down, and snapshots without it are taken. It returns as an
// observer, and its belief that it votes disturbs no other node (B065 of package regressions).
func TestRemovedWhileAway(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 0, "metadata.log.max.record.bytes.between.snapshots=20000")
	all := []int{101, 102, 103}
	q := votersStatus(w, all...)
	away := without(all, q.Leader)[0]
	left := without(all, away)
	controllerNode(w, away).Kill()
	changeVoter(w, "remove", away, left...)
	awaitVoters(w, left, left...)
	l := startLoad(w)
	w.Await("a snapshot", func() bool { return len(snapshotsOf(w, left[0])) > 1 && len(snapshotsOf(w, left[1])) > 1 })
	l.end()
	for _, id := range left {
		for _, file := range snapshotsOf(w, id) {
			if out := harness.MustRun(t, "metadata", "dump", file); strings.Contains(out, controllerNode(w, away).Meta("directory.id")) {
				t.Errorf("%s still names the removed voter", file)
			}
		}
	}
	// Kafka's tool reads the voters from the snapshots.
	files := snapshotsOf(w, left[0])
	newest := files[len(files)-1]
	out := clustertest.Tool(w.T, "dump-log", "--cluster-metadata-decoder", "--files", newest)
	check.Contains(t, out, `KRaftVersion {"version":0,"kRaftVersion":1}`, `KRaftVoters {"version":0,"voters":[{"voterId":`+strconv.Itoa(left[0]))
	before := votersStatus(w, left...)
	for range 2 {
		controllerNode(w, away).Restart()
		w.Await("the removed to be an observer", func() bool {
			return slices.Contains(nodeIDs(votersStatus(w, left...).Observers), away)
		})
		if now := votersStatus(w, left...); now.Leader != before.Leader || now.Epoch != before.Epoch {
			t.Errorf("controller %d leads in epoch %d, before %d in epoch %d", now.Leader, now.Epoch, before.Leader, before.Epoch)
		}
		if got := nodeIDs(votersStatus(w, left...).Voters); !slices.Equal(got, left) {
			t.Errorf("voters %v", got)
		}
		w.SameMetadata(w.Controllers...)
		controllerNode(w, away).Stop()
	}
	controllerNode(w, away).Restart()
	changeVoter(w, "add", away, left...)
	awaitVoters(w, all, all...)
	w.SameMetadata(w.Controllers...)
}

// A voter loses its disk. The quorum does not accept the new disk as that voter until klamm cluster quorum
// replace has run. The cluster works throughout.
func TestWipedVoterIsReplaced(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 0)
	l := startLoad(w)
	all := []int{101, 102, 103}
	q := votersStatus(w, all...)
	lost := without(all, q.Leader)[0]
	left := without(all, lost)
	n := controllerNode(w, lost)
	old := n.Meta("directory.id")
	n.Kill()
	out, errOut, ok := harness.Run(t, "quorum", "replace", strconv.Itoa(lost), "--bootstrap-controller", controllerAddresses(w, left), "--timeout", "1s")
	if ok || !strings.Contains(errOut, "format its new disk with --no-initial-controllers") {
		t.Errorf("replaced by nothing: %s%s", out, errOut)
	}
	n.WipeDynamic()
	began := time.Now()
	n.Restart()
	w.Await("the new disk to be an observer", func() bool { return slices.Contains(nodeIDs(votersStatus(w, left...).Observers), lost) })
	for _, v := range votersStatus(w, left...).Voters {
		if v.Node == lost && v.DirectoryID != old {
			t.Errorf("the new disk votes: %+v", v)
		}
	}
	changeVoter(w, "replace", lost, left...)
	took := time.Since(began)
	t.Logf("healed %v after the start on an empty disk", took.Round(time.Millisecond))
	if took > time.Minute {
		t.Error("that was too slow")
	}
	q = awaitVoters(w, all, all...)
	for _, v := range q.Voters {
		if v.Node == lost && v.DirectoryID != n.Meta("directory.id") {
			t.Errorf("the voter is %+v", v)
		}
	}
	l.goesOn()
	// Its vote counts, so another voter may fail.
	controllerNode(w, q.Leader).Kill()
	l.goesOn()
	l.end()
	controllerNode(w, q.Leader).Restart()
	w.SameMetadata(w.Controllers...)
}

// snapshotsOf are the snapshots of a controller.
func snapshotsOf(w *harness.World, id int) []string {
	w.T.Helper()
	return glob(w.T, controllerNode(w, id).Data()+"/__cluster_metadata-0/*.checkpoint", "00000000000000000000-0000000000.checkpoint")
}
