//go:build integration

package quorum

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// volumes is a cluster with a topic t on three brokers, and the snapshots of its nodes.
type volumes struct {
	*harness.World
	snapshots map[*harness.Node]string
}

// The timeouts are long, so that copying a frozen node causes no election and fences no broker.
var undisturbed = []string{
	"klamm.fast.failure.detection=false", "controller.quorum.fetch.timeout.ms=4000", "controller.quorum.election.timeout.ms=2000",
	"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=300", "metadata.max.idle.interval.ms=100", "min.insync.replicas=2",
}

func startVolumes(t *testing.T, split bool) *volumes {
	t.Helper()
	harness.NotInProduction(t, "copies of single log directories")
	v := &volumes{snapshots: make(map[*harness.Node]string)}
	if klamm := []harness.Kind{harness.Klamm, harness.Klamm, harness.Klamm}; split {
		v.World = harness.NewWorld(t, harness.StartSplit(t, klamm[:1], klamm, undisturbed...))
	} else {
		v.World = harness.NewWorld(t, harness.StartCluster(t, 3, undisturbed...))
	}
	v.CreateOn("t", []int32{1, 2, 3})
	v.AwaitISR("t", 1, 2, 3)
	v.Produce("t", "before")
	v.Await("all controllers to register", func() bool {
		return strings.Count(v.dump(v.Node(1)), "REGISTER_CONTROLLER_RECORD") >= 3-2*len(v.Controllers)
	})
	return v
}

func (v *volumes) dump(n *harness.Node) string {
	out, _, _ := harness.Run(v.T, "metadata", "dump", n.Data()) // it fails during an append
	return out
}

// snapshot copies the nodes' directories in turn, each while its process is frozen. Each copy has
// more NoOpRecords than the one before.
func (v *volumes) snapshot(nodes ...*harness.Node) {
	v.T.Helper()
	for _, n := range nodes {
		before := strings.Count(v.dump(n), "NO_OP_RECORD")
		v.Await("the idle controller to write", func() bool { return strings.Count(v.dump(n), "NO_OP_RECORD") > before+4 })
		v.snapshots[n] = v.T.TempDir()
		n.Signal(syscall.SIGSTOP)
		check.NoError(v.T, os.CopyFS(v.snapshots[n], os.DirFS(n.Data())))
		n.Signal(syscall.SIGCONT)
	}
}

// restore ends all nodes, and puts their snapshots in place.
func (v *volumes) restore() {
	v.T.Helper()
	clustertest.Kill(v.All()...)
	for n, snapshot := range v.snapshots {
		check.NoError(v.T, os.RemoveAll(n.Data()))
		check.NoError(v.T, os.CopyFS(n.Data(), os.DirFS(snapshot)))
	}
}

func start(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.Await()
	}
}

func (v *volumes) mustHave(values ...string) {
	v.T.Helper()
	harness.MustRun(v.T, "cluster", "health", "--wait", "1m", "-b", clustertest.Servers(v.World))
	v.Client = v.NewClient()
	v.AwaitISR("t", 1, 2, 3)
	v.Produce("t", "after")
	v.MustHave("t", append(values, "after"))
	v.SameMetadata(v.All()...)
}

// The node with the latest snapshot starts last, so the quorum lacks its last records.
func TestClusterStartsFromSnapshotsOfItsVolumes(t *testing.T) {
	t.Parallel()
	for name, split := range map[string]bool{"combined": false, "split": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := startVolumes(t, split)
			all := v.All()
			v.snapshot(all...)
			v.restore()
			start(all[:len(all)-1]...)
			start(all[len(all)-1])
			v.mustHave("before")
			v.SameLogs("t")
		})
	}
}

// changeMetadata restarts each broker twice. That changes the ISR and the leader of t several times.
func (v *volumes) changeMetadata() {
	v.T.Helper()
	for _, n := range slices.Repeat(v.Nodes, 2) {
		n.Stop()
		n.Restart()
		v.AwaitISR("t", 1, 2, 3)
	}
	v.Produce("t", "between")
	v.CreateOn("late", []int32{3})
	v.Produce("late", "late")
}

// newest returns the report with which docs/reference/snapshots.md finds the latest metadata.
func (v *volumes) newest() string {
	args := []string{"metadata", "recover", "--compare"}
	for _, n := range v.All() {
		args = append(args, n.Data())
	}
	out := harness.MustRun(v.T, args...)
	_, longest, _ := strings.Cut(out, "The longest is")
	longest, _, _ = strings.Cut(longest, "\n")
	return longest
}

// The steps are those of docs/reference/snapshots.md. The wrong order is refused.
func TestVotersStartFromSnapshotsWithDifferentMetadata(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	v := startVolumes(t, false)
	v.snapshot(v.Node(1), v.Node(2))
	v.changeMetadata()
	v.snapshot(v.Node(3))
	v.restore()
	start(v.Node(1), v.Node(2))
	// The later epoch of node 3 causes an election, and its timeouts decide whether it wins that.
	v.Node(3).Configure("controller.quorum.fetch.timeout.ms=40000")
	check.Contains(t, v.Node(3).Refuses("a voter with later metadata"), "the metadata logs have diverged", "snapshots.md#restore-all-nodes")

	v.restore()
	start(v.Node(1), v.Node(2))
	v.Node(3).Configure("controller.quorum.fetch.timeout.ms=300", "controller.quorum.election.timeout.ms=300")
	v.Node(3).Launch()
	v.Await("a voter to refuse node 3 as its leader", func() bool { return v.Node(1).Exited() || v.Node(2).Exited() })
	check.Contains(t, v.Node(1).Log()+v.Node(2).Log(), "the metadata logs have diverged")
	v.Node(3).Configure(undisturbed...)

	v.restore()
	check.Contains(t, v.newest(), v.Node(3).Data())
	start(v.Node(3), v.Node(1))
	start(v.Node(2))
	// Every replica has stopped uncleanly, so the election may be listed as a possible loss.
	v.AwaitISR("t", 1, 2, 3)
	v.Await("a healthy cluster", func() bool {
		harness.Run(t, "partition", "acknowledge", "t/0", "--yes", "-b", clustertest.Servers(v.World))
		_, _, healthy := harness.Run(t, "cluster", "health", "-b", clustertest.Servers(v.World))
		return healthy
	})
	v.mustHave("before", "between")
	v.MustHave("late", []string{"late"})
	v.SameLogs("t")
}

// The steps are those of docs/reference/snapshots.md. The topic that only the brokers knew becomes a stray log.
func TestBrokersStartFromSnapshotsWithLaterMetadata(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	v := startVolumes(t, true)
	v.snapshot(v.Controllers[0], v.Node(1))
	v.changeMetadata()
	v.snapshot(v.Node(2), v.Node(3))
	v.restore()
	check.Contains(t, v.newest(), v.Node(3).Data())
	start(v.Controllers[0])
	for _, n := range v.Nodes[1:] {
		check.Contains(t, n.Refuses("a broker with later metadata"), "the metadata logs have diverged", "snapshots.md#restore-all-nodes")
		harness.MustRun(t, "storage", "reset-metadata", "-c", n.Config(), "--yes")
	}
	start(v.Nodes...)
	v.mustHave("before", "between")
	check.Contains(t, harness.MustRun(t, "log", "strays", v.Node(3).Data()), "late")
	v.SameLogs("t")
}

// The steps are those of docs/reference/snapshots.md. The controller has been elected since the restore, so its
// log counts as the longest, and the recovery gets only the directories of the brokers.
func TestRecoveryKeepsTheLaterMetadataOfABrokersSnapshot(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	v := &volumes{World: harness.NewWorld(t, harness.StartDynamic(t, 1, 0, 3, undisturbed...)), snapshots: make(map[*harness.Node]string)}
	controller, latest := v.Controllers[0], newRoleChanger(v.World, 3)
	v.CreateOn("t", []int32{1, 2, 3})
	v.AwaitISR("t", 1, 2, 3)
	v.Produce("t", "before")
	v.snapshot(controller, v.Node(1))
	v.CreateOn("late", []int32{3})
	v.Produce("late", "late")
	v.snapshot(v.Node(2), v.Node(3))
	v.restore()
	start(controller)
	check.Contains(t, latest.Refuses("a broker with later metadata"), "the metadata logs have diverged")
	controller.Stop()

	report := harness.MustRun(t, "metadata", "recover", "--yes", "--listener", "CONTROLLER://"+latest.controller,
		v.Node(1).Data(), v.Node(2).Data(), v.Node(3).Data())
	check.Contains(t, report, "(node 3) is the only voter")
	latest.configure("broker,controller")
	for _, n := range v.All() {
		n.Configure("controller.quorum.bootstrap.servers=" + latest.controller + "," + controller.Controller)
	}
	start(v.Nodes...)
	controller.WipeDynamic()
	start(controller)
	harness.MustRun(t, "quorum", "add", "101", "--bootstrap-controller", latest.controller)
	latest.vote("remove", controller)
	latest.become("broker")
	v.mustHave("before")
	v.MustHave("late", []string{"late"})
}
