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

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

// selfManaged is a cluster of combined nodes with klamm.quorum.controllers, which format themselves.
type selfManaged struct {
	t       *testing.T
	nodes   []*harness.Node
	metrics map[*harness.Node]string // the listeners
}

func newSelfManaged(t *testing.T, count int, settings ...string) *selfManaged {
	harness.NotInProduction(t, "combined nodes")
	c := &selfManaged{t, harness.ConfiguredCluster(t, harness.Klamm, count, append(settings, "controlled.shutdown.enable=false")...).Nodes, make(map[*harness.Node]string)}
	for _, n := range c.nodes {
		c.metrics[n] = "localhost:" + harness.FreePort(t)
		n.Configure("klamm.metrics.listener=" + c.metrics[n])
		n.Wrap("env", "CLUSTER_ID="+harness.ClusterID)
	}
	return c
}

// list configures a node with the first count nodes as the controllers.
func (c *selfManaged) list(count int, n *harness.Node) {
	var listed []string
	for i, n := range c.nodes[:count] {
		listed = append(listed, fmt.Sprint(i+1, "@", n.Controller))
	}
	n.Configure("controller.quorum.voters=", "klamm.quorum.controllers="+strings.Join(listed, ","))
}

func (c *selfManaged) start(count int, nodes ...*harness.Node) {
	for _, n := range nodes {
		c.list(count, n)
		n.Launch()
	}
}

// awaitProbe waits until a node says why it is not ready.
func (c *selfManaged) awaitProbe(n *harness.Node, reason string) {
	c.t.Helper()
	check.Eventually(c.t, patience, reason, func() bool {
		out, _ := check.TryOutput(c.t, "", harness.Binary(c.t), "probe", c.metrics[n])
		return strings.Contains(out, reason)
	})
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
	c.awaitProbe(third, "run klamm cluster quorum add 3")
	check.Contains(t, c.klamm("quorum", "add", "3"), "is now a voter")
}

// The new disk replays the time in which its node ID was the only voter.
func TestSelfManagedFounderOfAGrownQuorumIsReplaced(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	// Small fetches make the replay outlast the first checks for a split quorum.
	c := newSelfManaged(t, 3, "klamm.quorum.founded.file="+founded, "controller.quorum.fetch.max.bytes=1")
	first := c.nodes[0]
	c.start(1, first)
	c.awaitFile(founded)
	first.Await()
	client, err := admin.New(admin.Config{Servers: []string{first.Address}})
	check.NoError(t, err)
	defer client.Close()
	for i := range 500 {
		check.NoError(t, client.AlterQuota(t.Context(), admin.QuotaEntity{"user": new("a")}, admin.QuotaChanges{"producer_byte_rate": new(float64(i + 1))}))
	}
	c.start(3, c.nodes[1:]...)
	c.awaitVoters(1, 2, 3)
	first.Kill()
	check.NoError(t, os.RemoveAll(first.Data()))
	c.start(3, first)
	c.awaitVoters(1, 2, 3)
}

func TestSelfManagedControllersFormattedByHandFoundNoSecondQuorum(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	check.WriteFile(t, founded, "")
	c := newSelfManaged(t, 1, "klamm.quorum.founded.file="+founded, "initial.broker.registration.timeout.ms=500")
	n := c.nodes[0]
	c.list(1, n)
	format := []string{"storage", "format", "-t", harness.ClusterID, "-c", n.Config()}
	_, refusal, _ := harness.Run(t, append(format, "--standalone")...)
	check.Contains(t, refusal, "would found a second one")
	harness.MustRun(t, format...)
	n.Refuses("only joins an existing quorum")
}

func TestSelfManagedControllerFoundsNoQuorumThatItCannotRecord(t *testing.T) {
	t.Parallel()
	c := newSelfManaged(t, 1, "klamm.quorum.founded.file=/proc/self/founded")
	c.list(1, c.nodes[0])
	c.nodes[0].Refuses("mount a writable directory")
}

func TestSelfManagedControllersWithDifferentListsWait(t *testing.T) {
	t.Parallel()
	c := newSelfManaged(t, 3)
	c.start(2, c.nodes[0])
	c.start(3, c.nodes[1:]...)
	for _, n := range c.nodes {
		c.awaitProbe(n, "give all of them the same list")
	}
}

func TestSelfManagedDuplicateDoesNotReplaceARunningVoter(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	c := newSelfManaged(t, 4, "klamm.quorum.founded.file="+founded)
	c.start(3, c.nodes[:3]...)
	c.awaitVoters(1, 2, 3)
	c.awaitFile(founded)
	c.nodes[3].Configure("node.id=3")
	c.start(3, c.nodes[3])
	c.awaitProbe(c.nodes[3], "another running controller is the voter with node.id 3")
	c.awaitVoters(1, 2, 3)
}

// A follower of the release has pinned only its leader's directory, and then leads.
func TestSelfManagedUpgradeSurvivesALostDisk(t *testing.T) {
	t.Parallel()
	founded := filepath.Join(t.TempDir(), "founded")
	c := newSelfManaged(t, 3, "controlled.shutdown.enable=true")
	for _, n := range c.nodes {
		n.Use(harness.Release(t, "5fcbb13"))
		n.Format()
		n.Launch()
	}
	for _, n := range c.nodes {
		n.Await()
	}
	var quorum struct{ Leader int }
	check.NoError(t, json.Unmarshal([]byte(c.klamm("quorum", "status", "--json")), &quorum))
	leader, wiped, follower := c.nodes[quorum.Leader-1], c.nodes[quorum.Leader%3], c.nodes[(quorum.Leader+1)%3]
	for _, n := range []*harness.Node{follower, wiped, leader} {
		if n.Stop(); n == wiped {
			c.awaitFile(founded)
			check.NoError(t, os.RemoveAll(n.Data()))
		}
		n.Use(harness.Binary(t))
		n.Configure("klamm.quorum.founded.file=" + founded)
		c.start(3, n)
	}
	c.awaitVoters(1, 2, 3)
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
