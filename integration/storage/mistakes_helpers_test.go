//go:build integration

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

const (
	twoDirs = "log.dirs=$NODE/data,$NODE/more"
	// impatient makes a broker that finds no controller exit soon.
	impatient = "initial.broker.registration.timeout.ms=2000"
	patient   = "initial.broker.registration.timeout.ms=120000"
)

// shortSessions let a broker register soon after the whole cluster has restarted.
var shortSessions = []string{"broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200"}

// filledCluster is a cluster with records in a replicated topic and in one with single replicas.
type filledCluster struct {
	*harness.World
	values []string
}

func withData(t *testing.T, c *harness.Cluster) *filledCluster {
	t.Helper()
	w := &filledCluster{World: harness.NewWorld(t, c)}
	var all []int32
	var single [][]int32
	for i := range c.Nodes {
		all = append(all, int32(i+1))
		single = append(single, []int32{int32(i + 1)}, []int32{int32(i + 1)})
	}
	w.CreateOn("replicated", all, all)
	w.CreateOn("single", single...)
	w.AwaitISR("replicated", all...)
	w.produce(6)
	return w
}

func (w *filledCluster) produce(count int) {
	w.T.Helper()
	for range count {
		value := fmt.Sprint("record ", len(w.values))
		w.Produce("replicated", value)
		w.Produce("single", value)
		w.values = append(w.values, value)
	}
}

func (w *filledCluster) mustHaveAll() {
	w.T.Helper()
	w.MustHave("replicated", w.values)
	w.MustHave("single", w.values)
}

// startFromEnvironment starts combined nodes that format themselves, as in the chart.
func startFromEnvironment(t *testing.T, count int, settings ...string) *harness.Cluster {
	t.Helper()
	c := unformatted(t, count, settings...)
	c.Restart()
	return c
}

func unformatted(t *testing.T, count int, settings ...string) *harness.Cluster {
	t.Helper()
	c := harness.ConfiguredCluster(t, harness.Klamm, count, settings...)
	for _, n := range c.Nodes {
		setClusterID(n)
	}
	return c
}

func setClusterID(n *harness.Node) { n.Wrap("env", "CLUSTER_ID="+harness.ClusterID) }

// quickStop skips the handover, which the last nodes of a quorum cannot complete.
const quickStop = "controlled.shutdown.enable=false"

func stop(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Stop()
	}
}

func restart(nodes ...*harness.Node) { (&harness.Cluster{Nodes: nodes}).Restart() }

// supervise starts nodes three times, and each time waits until they have exited or serve. It
// returns what each has logged in its last run.
func (w *filledCluster) supervise(nodes ...*harness.Node) []string {
	w.T.Helper()
	logs := make([]string, len(nodes))
	for range 3 {
		before := make([]int, len(nodes))
		for i, n := range nodes {
			before[i] = len(n.Log())
			n.Launch()
		}
		for i, n := range nodes {
			w.Await("the node to exit or serve", func() bool {
				// A broker that has registered waits without a limit for the quorum to return.
				stranded := strings.Contains(n.Log()[before[i]:], `"message":"registered"`) && mostHaveExited(nodes)
				return n.Exited() || serves(w.T, n) || stranded
			})
		}
		for i, n := range nodes {
			n.Kill()
			logs[i] = n.Log()[before[i]:]
		}
	}
	return logs
}

func mostHaveExited(nodes []*harness.Node) bool {
	running := slices.DeleteFunc(slices.Clone(nodes), (*harness.Node).Exited)
	return 2*len(running) < len(nodes)
}

func serves(t *testing.T, n *harness.Node) bool {
	address := n.Address
	if !strings.Contains(string(check.ReadFile(t, n.Config())), "PLAINTEXT://") {
		address = n.Controller
	}
	return rawconn.Accepts(address)
}

// beside returns a path beside the node's first log directory.
func beside(n *harness.Node, elem ...string) string {
	return filepath.Join(append([]string{filepath.Dir(n.Data())}, elem...)...)
}

// unmount leaves an empty mount point in place of a directory, until mount is called.
func unmount(t *testing.T, dir string) (mount func()) {
	t.Helper()
	check.NoError(t, os.Rename(dir, dir+".volume"))
	check.NoError(t, os.Mkdir(dir, 0o755))
	return func() {
		check.NoError(t, os.RemoveAll(dir))
		check.NoError(t, os.Rename(dir+".volume", dir))
	}
}
