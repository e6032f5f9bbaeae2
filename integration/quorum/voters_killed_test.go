//go:build integration

package quorum

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func glob(t *testing.T, pattern, but string) []string {
	t.Helper()
	files := check.Glob(t, pattern)
	return slices.DeleteFunc(files, func(f string) bool { return filepath.Base(f) == but })
}

const fed = "adding a voter: replicating as a non-voter until caught up"

// startAdding starts to add a paused controller, and returns once the leader replicates to it. The
// channel receives the command's result.
func startAdding(w *harness.World, id int, timeout string, at ...int) <-chan string {
	w.T.Helper()
	w.Await("the new one to follow", func() bool { return slices.Contains(nodeIDs(votersStatus(w, at...).Observers), id) })
	leader := votersStatus(w, at...).Leader
	before := strings.Count(controllerNode(w, leader).Log(), fed)
	controllerNode(w, id).Signal(syscall.SIGSTOP)
	ended := make(chan string, 1)
	go func() {
		out, errOut, ok := harness.Run(w.T, "quorum", "add", fmt.Sprint(id), "--bootstrap-controller", controllerAddresses(w, at), "--timeout", timeout)
		ended <- fmt.Sprint(ok, " ", out, errOut)
	}()
	w.Await("the leader to feed the new one", func() bool { return strings.Count(controllerNode(w, leader).Log(), fed) > before })
	return ended
}

// The active controller is killed while it adds a voter. Its successor finds a Raft member without
// a record, and removes it. A second attempt succeeds.
func TestAdderIsKilled(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 1)
	all := []int{101, 102, 103}
	l := startLoad(w)
	leader := votersStatus(w, all...).Leader
	ended := startAdding(w, 104, "20s", all...)
	controllerNode(w, leader).Kill()
	left := without(all, leader)
	w.Await("another controller", func() bool { return votersStatus(w, left...).Leader != leader })
	q := votersStatus(w, left...)
	if !slices.Equal(nodeIDs(q.Voters), all) {
		t.Errorf("voters %v", nodeIDs(q.Voters))
	}
	l.goesOn()
	controllerNode(w, 104).Signal(syscall.SIGCONT)
	t.Log("the command ended: " + <-ended)
	controllerNode(w, leader).Restart()
	if slices.Equal(nodeIDs(votersStatus(w, left...).Voters), all) { // the command may have succeeded at the next leader
		changeVoter(w, "add", 104, left...)
	}
	awaitVoters(w, []int{101, 102, 103, 104}, left...)
	l.goesOn()
	l.end()
	w.SameMetadata(append(slices.Clone(w.Controllers), w.Nodes...)...)
}

// A controller is killed while it is being added. It gets no vote, blocks nothing, and can be added
// later. If it is killed as a voter, it votes again after its restart and cannot be added twice
// (B066 of package regressions).
func TestJoinerIsKilled(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 1, 1)
	l := startLoad(w)
	ended := startAdding(w, 102, "4s", 101)
	controllerNode(w, 102).Kill()
	// Either the controller or the command may time out first.
	if how := <-ended; !strings.HasPrefix(how, "false") || !strings.Contains(how, "REQUEST_TIMED_OUT") && !strings.Contains(how, "no response within 4s") {
		t.Errorf("the command ended: %s", how)
	}
	if q := votersStatus(w, 101); !slices.Equal(nodeIDs(q.Voters), []int{101}) {
		t.Errorf("voters %v", nodeIDs(q.Voters))
	}
	l.goesOn()
	w.Logged(controllerNode(w, 101), "removed a member")
	controllerNode(w, 102).Restart()
	changeVoter(w, "add", 102, 101)
	awaitVoters(w, []int{101, 102}, 101)
	// The quorum now needs its vote. It is killed and restarted.
	controllerNode(w, 102).Kill()
	controllerNode(w, 102).Restart()
	if out, errOut, ok := harness.Run(t, "quorum", "add", "102", "--bootstrap-controller", controllerAddresses(w, []int{101})); ok || !strings.Contains(errOut, "controller 102 is already a voter") {
		t.Errorf("a voter is added again: %s%s", out, errOut)
	}
	l.goesOn()
	l.end()
	w.SameMetadata(append(slices.Clone(w.Controllers), w.Nodes...)...)
}

// A change that would leave no running majority is refused at once.
func TestNoMajorityIsRefused(t *testing.T) {
	t.Parallel()
	w := startVoters(t, 3, 0)
	all := []int{101, 102, 103}
	leader := votersStatus(w, all...).Leader
	left := without(all, leader)
	controllerNode(w, left[0]).Kill()
	out, errOut, ok := harness.Run(t, "quorum", "remove", fmt.Sprint(left[1]), "--bootstrap-controller", controllerAddresses(w, []int{leader}))
	if ok || !strings.Contains(errOut, "which is not a majority") {
		t.Errorf("one of two living voters was removed: %s%s", out, errOut)
	}
	changeVoter(w, "remove", left[0], leader)
	awaitVoters(w, slices.Sorted(slices.Values([]int{leader, left[1]})), leader)
}
