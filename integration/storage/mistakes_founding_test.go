//go:build integration

package storage

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

const lostDisk = "a wiped disk may not take a voter's place"

func wipe(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Kill()
		check.NoError(t, os.RemoveAll(n.Data()))
	}
}

// awaitNotReady waits until /readyz gives a reason with the text.
func awaitNotReady(w *harness.World, address, text string) {
	w.T.Helper()
	w.Await("/readyz to say "+text, func() bool {
		status, body := clustertest.Get("http://" + address + "/readyz")
		return status != 0 && status != http.StatusOK && strings.Contains(body, text)
	})
}

func TestTwoLostVolumesFoundNoCluster(t *testing.T) {
	t.Parallel()
	w := withData(t, startFromEnvironment(t, 3, append(shortSessions, quickStop)...))
	lost, survivor := w.Nodes[:2], w.Node(3)
	stop(w.Nodes...)
	var mounts []func()
	for _, n := range lost {
		mounts = append(mounts, unmount(t, n.Data()))
		n.Configure(impatient)
	}
	refuse := func(reason string) {
		t.Helper()
		before := []int{len(lost[0].Log()), len(lost[1].Log())}
		for _, n := range lost {
			n.Launch()
		}
		for i, n := range lost {
			w.Await("the node to exit or serve", func() bool { return n.Exited() || serves(t, n) })
			if !n.Exited() {
				t.Fatal("a node with an empty volume serves")
			}
			n.Kill()
			_, message, _ := strings.Cut(n.Log()[before[i]:], "\nklamm: ")
			check.Contains(t, message, reason)
		}
	}
	refuse("founded only by all of its voters")
	survivor.Configure(patient)
	survivor.Launch()
	w.Await("the survivor to listen", func() bool { return rawconn.Accepts(survivor.Controller) })
	refuse(lostDisk)
	for i, n := range lost {
		mounts[i]()
		n.Configure(patient)
	}
	restart(lost...)
	survivor.Await()
	w.mustHaveAll()
}

// The steps are those of docs/reference/quorum.md, which change no configuration.
func TestVoterWithALostVolumeIsReplaced(t *testing.T) {
	t.Parallel()
	c := unformatted(t, 3)
	n, metrics := c.Node(3), "localhost:"+harness.FreePort(t)
	n.Configure("klamm.metrics.listener=" + metrics)
	c.Restart()
	w := harness.NewWorld(t, c)
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
	w.Produce("t", "a")
	wipe(t, n)
	n.Launch()
	awaitNotReady(w, metrics, "klamm cluster feature upgrade kraft.version=1")

	w.Await("the quorum to become dynamic", func() bool {
		_, _, ok := harness.Run(t, "feature", "upgrade", "kraft.version=1", "--yes", "-b", w.Node(1).Address)
		return ok
	})
	w.Await("the node to exit", n.Exited)
	n.Kill()
	check.Contains(t, n.Log(), "restart it, and then run klamm cluster quorum replace 3")
	n.Restart()
	harness.MustRun(t, "quorum", "replace", "3", "-b", n.Address)
	w.AwaitISR("t", 1, 2, 3)

	// It votes, also after a restart.
	n.Kill()
	n.Restart()
	w.Node(1).Kill()
	w.AwaitISR("t", 2, 3)
	w.MustHave("t", []string{"a"})
}

func TestVoterFormattedByHandRemembersItsRefusal(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := withData(t, startFromEnvironment(t, 3, patient))
	lost, survivor := w.Nodes[:2], w.Node(3)
	for _, n := range lost {
		n.Kill()
		n.Wipe()
		n.Configure(impatient)
	}
	for _, log := range w.supervise(lost...) {
		check.Contains(t, log, lostDisk)
	}
	survivor.Kill()
	for _, log := range w.supervise(lost...) {
		check.Contains(t, log, "founded only by all of its voters")
	}
}

func TestInterruptedFoundingResumes(t *testing.T) {
	t.Parallel()
	c := unformatted(t, 3, twoDirs, patient)
	w := harness.NewWorld(t, c)
	for _, n := range c.Nodes[:2] {
		n.Launch()
		w.Logged(n, "waiting for the other voters")
		n.Kill()
	}
	// One was killed between its two directories, and the other loses its volume meanwhile.
	first := c.Node(1)
	entries, err := os.ReadDir(first.Data("__cluster_metadata-0"))
	check.NoError(t, err)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".checkpoint") && e.Name() != "raft.founding" {
			check.NoError(t, os.Remove(first.Data("__cluster_metadata-0", e.Name())))
		}
	}
	for _, path := range []string{first.Data(".lock"), first.Data("klamm.directories"), beside(first, "more"), c.Node(2).Data(), beside(c.Node(2), "more")} {
		check.NoError(t, os.RemoveAll(path))
	}
	c.Restart()
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
}

func TestSplitVerdictSurvivesARestart(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := harness.StartDynamic(t, 1, 1, 0)
	first, second := c.Controllers[0], c.Controllers[1]
	w := harness.NewWorld(t, &harness.Cluster{Nodes: []*harness.Node{{Address: first.Controller}}})
	second.Stop()
	second.WipeStandalone()
	check.Contains(t, second.Refuses("another quorum has its cluster ID"), "Serving would split the cluster")
	first.Stop()
	check.Contains(t, second.Refuses("the other quorum is only down"), "Serving would split the cluster")
	second.WipeDynamic()
	c.Restart()
	w.Logged(second, "following the active controller")
}
