//go:build integration

package quorum

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

// selfManaged is a cluster of combined nodes with klamm.quorum.controllers, which format themselves.
type selfManaged struct {
	t     *testing.T
	nodes []*harness.Node
}

func newSelfManaged(t *testing.T, count int, settings ...string) *selfManaged {
	harness.NotInProduction(t, "combined nodes")
	c := &selfManaged{t, harness.ConfiguredCluster(t, harness.Klamm, count, append(settings, "controlled.shutdown.enable=false")...).Nodes}
	for _, n := range c.nodes {
		n.Wrap("env", "CLUSTER_ID="+harness.ClusterID)
	}
	return c
}

// start starts nodes with the first count nodes as the controllers.
func (c *selfManaged) start(count int, nodes ...*harness.Node) {
	var listed []string
	for i, n := range c.nodes[:count] {
		listed = append(listed, fmt.Sprint(i+1, "@", n.Controller))
	}
	for _, n := range nodes {
		n.Configure("controller.quorum.voters=", "klamm.quorum.controllers="+strings.Join(listed, ","))
		n.Launch()
	}
}

func (c *selfManaged) klamm(args ...string) string {
	c.t.Helper()
	return harness.MustRun(c.t, append(args, "--bootstrap-controller", c.nodes[0].Controller)...)
}

// awaitVoters waits until the voters are those nodes, with their present directories.
func (c *selfManaged) awaitVoters(ids ...int) {
	c.t.Helper()
	got := make(map[int]string)
	if !check.Poll(c.t, patience, 0, func() bool {
		var quorum struct {
			Voters []struct {
				Node        int
				DirectoryID string
			}
		}
		check.NoError(c.t, json.Unmarshal([]byte(c.klamm("quorum", "status", "--json")), &quorum))
		clear(got)
		for _, v := range quorum.Voters {
			meta, _ := os.ReadFile(c.nodes[v.Node-1].Data("meta.properties"))
			if got[v.Node] = v.DirectoryID; v.DirectoryID == protocol.ZeroUUID.String() || !strings.Contains(string(meta), v.DirectoryID) {
				return false
			}
		}
		return slices.Equal(slices.Sorted(maps.Keys(got)), ids)
	}) {
		c.t.Fatalf("the voters are %v, want the directories of %v", got, ids)
	}
}

func (c *selfManaged) awaitFile(path string) {
	c.t.Helper()
	check.Eventually(c.t, patience, path, func() bool { return len(check.Glob(c.t, path)) > 0 })
}

func TestSelfManagedQuorumReplacesLostDisks(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	c := newSelfManaged(t, 3, "klamm.quorum.founded.file="+founded)
	c.start(3, c.nodes...)
	c.awaitVoters(1, 2, 3)
	c.awaitFile(founded)

	third := c.nodes[2]
	c.awaitFile(third.Data("__cluster_metadata-0", "klamm.voted"))
	third.Kill()
	check.NoError(t, os.Rename(third.Data(), third.Data()+"-unmounted"))
	third.Launch()
	c.awaitVoters(1, 2, 3)

	// The disk was only not mounted.
	third.Kill()
	check.NoError(t, os.RemoveAll(third.Data()))
	check.NoError(t, os.Rename(third.Data()+"-unmounted", third.Data()))
	third.Launch()
	c.awaitVoters(1, 2, 3)
}

func TestSelfManagedQuorumIsFoundedOnlyOnce(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "shared", "founded")
	c := newSelfManaged(t, 1, "klamm.quorum.founded.file="+founded, "initial.broker.registration.timeout.ms=2000")
	n := c.nodes[0]
	c.start(1, n)
	check.Eventually(t, patience, "an exit", n.Exited)
	check.Contains(t, n.Log(), "cannot tell whether the cluster is new")

	check.NoError(t, os.Mkdir(filepath.Dir(founded), 0o755))
	n.Configure("initial.broker.registration.timeout.ms=60000")
	n.Restart()
	c.awaitFile(founded)
	n.Kill()
	check.NoError(t, os.RemoveAll(n.Data()))
	n.Configure("initial.broker.registration.timeout.ms=500")
	n.Refuses("only joins an existing quorum")
}

func TestSelfManagedQuorumGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	c := newSelfManaged(t, 3, "klamm.quorum.founded.file="+founded)
	c.start(1, c.nodes[0])
	c.awaitFile(founded)
	c.start(3, c.nodes[1:]...)
	c.awaitVoters(1, 2, 3)

	// A voter that was removed does not add itself again, even after a restart.
	third := c.nodes[2]
	c.awaitFile(third.Data("__cluster_metadata-0", "klamm.voted"))
	c.klamm("quorum", "remove", "3")
	third.Kill()
	third.Restart()
	c.awaitVoters(1, 2)
	check.Contains(t, c.klamm("quorum", "add", "3"), "is now a voter")
}

// Without the file, the other voters are the evidence that the cluster is not new.
func TestSelfManagedVoterWithoutTheFileJoinsAfterARestart(t *testing.T) {
	t.Parallel()
	c := newSelfManaged(t, 3)
	c.start(3, c.nodes...)
	for _, n := range []*harness.Node{c.nodes[1], c.nodes[2], c.nodes[1]} { // at last, no founder but the first is left
		c.awaitVoters(1, 2, 3)
		n.Await()
		n.Kill()
		check.NoError(t, os.RemoveAll(n.Data()))
		n.Refuses("It joins the quorum at its next start")
		n.Restart()
	}
	c.awaitVoters(1, 2, 3)
}
