//go:build integration

package storage

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/node/kept"
)

const diverged = "the metadata logs have diverged"

func startSplit(t *testing.T, settings ...string) (w *filledCluster, controller, broker *harness.Node) {
	t.Helper()
	klamm := []harness.Kind{harness.Klamm}
	w = withData(t, harness.StartSplit(t, klamm, klamm, append(settings, quickStop)...))
	return w, w.Controllers[0], w.Node(1)
}

func TestBrokerRefusesAnotherQuorumUnderItsClusterID(t *testing.T) {
	t.Parallel()
	foundAnew := func(w *filledCluster, controller *harness.Node) func() {
		mount := unmount(w.T, controller.Data())
		setClusterID(controller)
		return mount
	}
	elect := func(w *filledCluster, controller *harness.Node, times int) {
		for range times {
			controller.Kill()
			controller.Restart()
			w.Await("an election", func() bool {
				_, _, ok := harness.Run(w.T, "quorum", "status", "--bootstrap-controller", controller.Controller)
				return ok
			})
		}
	}
	for name, c := range map[string]struct {
		soak bool
		// before and after are the elections of the true and of the other quorum.
		before, after int
		longer        bool
		restore       bool
	}{
		"shorter log":   {after: 1, soak: true},
		"longer log":    {after: 1, longer: true},
		"higher epoch":  {after: 3, soak: true},
		"lower epoch":   {before: 2, after: 1, soak: true},
		"restored copy": {before: 1, after: 1, restore: true, soak: true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.soak {
				harness.Soak(t)
			}
			t.Parallel()
			w, controller, broker := startSplit(t, shortSessions...)
			if c.restore {
				controller.Stop()
				check.NoError(t, os.CopyFS(beside(controller, "backup"), os.DirFS(controller.Data())))
			}
			elect(w, controller, c.before)
			w.CreateOn("late", []int32{1})
			w.Produce("late", "late")
			stop(broker, controller)
			history := harness.MustRun(t, "metadata", "dump", broker.Data())

			config, mount := string(check.ReadFile(t, controller.Config())), foundAnew(w, controller)
			if c.restore {
				check.NoError(t, os.CopyFS(controller.Data(), os.DirFS(beside(controller, "backup"))))
			}
			if c.longer {
				controller.Configure("metadata.max.idle.interval.ms=1")
			}
			elect(w, controller, c.after)
			if c.longer {
				w.Await("the other log to be longer", func() bool {
					dump, _, _ := harness.Run(t, "metadata", "dump", controller.Data())
					return strings.Count(dump, "\n") > 2*strings.Count(history, "\n")
				})
			}
			check.Contains(t, w.supervise(broker)[0], diverged, "klamm metadata recover")
			if harness.MustRun(t, "metadata", "dump", broker.Data()) != history {
				t.Error("the broker's metadata log has changed")
			}

			controller.Kill()
			mount()
			check.WriteFile(t, controller.Config(), config)
			w.Restart()
			w.mustHaveAll()
			w.MustHave("late", []string{"late"})
		})
	}
}

func TestBrokerVerifiesKafkasController(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := withData(t, harness.StartSplit(t, []harness.Kind{harness.Kafka}, []harness.Kind{harness.Klamm}))
	controller, broker := w.Controllers[0], w.Node(1)
	broker.Stop()
	broker.Restart()
	w.mustHaveAll()
	broker.Stop()
	wipe(t, controller)
	controller.Format()
	controller.Restart()
	check.Contains(t, w.supervise(broker)[0], diverged)
}

// The steps are those that the broker's refusal names.
func TestClusterIsRecoveredFromItsBroker(t *testing.T) {
	t.Parallel()
	w, controller, broker := startSplit(t)
	wipe(t, controller)
	setClusterID(controller)
	controller.Restart()
	w.Await("the running broker to exit", broker.Exited)
	broker.Kill()
	check.Contains(t, broker.Log(), diverged)
	check.Contains(t, w.supervise(broker)[0], diverged)

	controller.Kill()
	harness.MustRun(t, "metadata", "recover", "--yes", broker.Data())
	own := "localhost:" + harness.FreePort(t)
	broker.Configure("process.roles=broker,controller", "listeners=PLAINTEXT://"+broker.Address+",CONTROLLER://"+own, "controller.quorum.voters=1@"+own)
	broker.Restart()
	w.mustHaveAll()
}

func TestLogThatASnapshotReplacesIsKept(t *testing.T) {
	t.Parallel()
	w, _, broker := startSplit(t, "metadata.log.max.record.bytes.between.snapshots=1")
	log := broker.Data("__cluster_metadata-0")
	broker.Stop()
	// A broker without metadata starts its log at the controller's snapshot.
	check.NoError(t, os.RemoveAll(log))
	broker.Restart()
	w.CreateOn("late", []int32{1})
	w.AwaitISR("late", 1)
	broker.Stop()
	entries, err := os.ReadDir(log)
	check.NoError(t, err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".checkpoint") {
			check.NoError(t, os.Remove(broker.Data("__cluster_metadata-0", e.Name())))
		}
	}
	broker.Restart()
	w.mustHaveAll()
	copies, err := kept.List(broker.Data())
	if err != nil || len(copies) != 1 {
		t.Fatalf("the copies are %v, want one: %v", copies, err)
	}
	check.Contains(t, harness.MustRun(t, "metadata", "dump", copies[0].Path), "late")
}

// lastEpoch returns the controller epoch of the last batch in a node's metadata log.
func lastEpoch(t *testing.T, n *harness.Node) int {
	t.Helper()
	epochs := regexp.MustCompile(`partitionLeaderEpoch: (\d+)`).FindAllStringSubmatch(harness.MustRun(t, "metadata", "dump", n.Data()), -1)
	epoch, err := strconv.Atoi(epochs[len(epochs)-1][1])
	check.NoError(t, err)
	return epoch
}

// The restored voters use Raft's terms again, so their entries can pass for the survivor's.
func TestVoterRefusesAMajorityOfOldCopies(t *testing.T) {
	t.Parallel()
	for name, sameTerm := range map[string]bool{"same term": true, "later term": false} {
		t.Run(name, func(t *testing.T) {
			harness.Soak(t)
			t.Parallel()
			w := withData(t, startFromEnvironment(t, 3, append(shortSessions, quickStop)...))
			restored, survivor := w.Nodes[:2], w.Node(3)
			killAll := func() {
				for _, n := range w.Nodes {
					n.Signal(syscall.SIGSTOP)
				}
				clustertest.Kill(w.Nodes...)
			}
			for _, n := range restored {
				n.Signal(syscall.SIGSTOP)
			}
			for _, n := range restored {
				check.NoError(t, os.CopyFS(beside(n, "backup"), os.DirFS(n.Data())))
			}
			for _, n := range restored {
				n.Signal(syscall.SIGCONT)
			}
			if sameTerm {
				killAll()
				w.Restart()
			}
			w.CreateOn("late", []int32{3})
			w.Produce("late", "late")
			killAll()
			history := harness.MustRun(t, "metadata", "dump", survivor.Data())

			var mounts []func()
			for _, n := range restored {
				mounts = append(mounts, unmount(t, n.Data()))
				check.NoError(t, os.CopyFS(n.Data(), os.DirFS(beside(n, "backup"))))
			}
			restart(restored...)
			// After several elections the survivor would win the next one, and the other two would refuse it instead.
			for lastEpoch(t, restored[0]) < lastEpoch(t, survivor) {
				clustertest.Kill(restored...)
				restart(restored...)
			}
			w.Await("the other log to be longer", func() bool {
				dump, _, _ := harness.Run(t, "metadata", "dump", restored[0].Data())
				return strings.Count(dump, "baseOffset") > strings.Count(history, "baseOffset")+2
			})
			check.Contains(t, w.supervise(survivor)[0], diverged, "klamm metadata recover")
			if got := harness.MustRun(t, "metadata", "dump", survivor.Data()); strings.Count(got, "baseOffset") > strings.Count(history, "baseOffset")+1 {
				t.Errorf("the survivor's metadata log has grown:\n%s", got)
			}

			for i, n := range restored {
				n.Kill()
				mounts[i]()
			}
			w.Restart()
			w.mustHaveAll()
			w.MustHave("late", []string{"late"})
		})
	}
}
