//go:build integration

package storage

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func replaceByFile(t *testing.T, dir string) (restore func()) {
	t.Helper()
	restore = unmount(t, dir)
	check.NoError(t, os.Remove(dir))
	check.WriteFile(t, dir, "")
	return restore
}

func TestNodeServesItsUsableDirectory(t *testing.T) {
	t.Parallel()
	w := withData(t, startFromEnvironment(t, 1, twoDirs, quickStop))
	n := w.Node(1)
	n.Stop()
	lost, err := filepath.Glob(beside(n, "more", "single-*"))
	if err != nil || len(lost) != 1 {
		t.Fatalf("the second directory has the replicas %v, want one: %v", lost, err)
	}
	restore := replaceByFile(t, beside(n, "more"))
	n.Restart()
	w.Await("one partition to be led, and the other to be offline", func() bool {
		parts := w.Partitions("single")
		return len(parts) == 2 && !slices.ContainsFunc(parts, func(p kmsg.MetadataResponseTopicPartition) bool {
			return (p.Leader < 0) != (lost[0][len(lost[0])-1] == byte('0'+p.Partition))
		})
	})
	w.CreateOn("new", []int32{1})
	w.Produce("new", "served")
	w.MustHave("new", []string{"served"})
	if _, err := os.Stat(n.Data(filepath.Base(lost[0]))); err == nil {
		t.Error("the offline replica was created again in the other directory")
	}
	n.Stop()
	restore()

	restore = replaceByFile(t, n.Data())
	check.Contains(t, n.Refuses("the metadata log's directory is unusable"), n.Data())
	restore()
	n.Restart()
	w.mustHaveAll()
}

// The commands are those of docs/reference/quorum.md.
func TestMetadataLogMovesToItsOwnDisk(t *testing.T) {
	t.Parallel()
	_, steps, _ := strings.Cut(string(check.ReadFile(t, "../../docs/reference/quorum.md")), "### Move the metadata log")
	blocks := check.Blocks(steps, "sh")
	if len(blocks) == 0 {
		t.Fatal("docs/reference/quorum.md lacks the steps")
	}
	for name, count := range map[string]int{"single node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			if count > 1 {
				harness.Soak(t)
			}
			t.Parallel()
			w := withData(t, startFromEnvironment(t, count, quickStop))
			for _, n := range w.Nodes {
				n.Stop()
				cmd := check.Command(t, "sh", "-ec", "OLD=data NEW=$PWD/metadata-data CONFIG=server.properties\n"+blocks[0])
				cmd.Dir = beside(n)
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				n.Restart()
				w.produce(6)
			}
			w.mustHaveAll()
		})
	}
}

func TestDiskIsReplacedOrGivenUp(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := startFromEnvironment(t, 3, twoDirs)
	w := harness.NewWorld(t, c)
	w.Create("t", 4)
	w.AwaitISR("t", 1, 2, 3)
	values := []string{"a", "b", "c", "d"}
	w.Produce("t", values...)
	for id, replace := range []bool{true, false} {
		n := w.Nodes[id]
		n.Stop()
		check.NoError(t, os.RemoveAll(beside(n, "more")))
		if replace {
			n.Format("--ignore-formatted")
		} else {
			n.Configure("log.dirs=" + n.Data())
		}
		n.Restart()
		w.AwaitISR("t", 1, 2, 3)
	}
	w.MustHave("t", values)
}

func TestBrokerWithANewVolumeCopiesItsReplicas(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 3))
	w.Create("t", 1)
	w.Produce("t", "a")
	n := w.Node(3)
	n.Kill()
	w.AwaitISR("t", 1, 2)
	check.NoError(t, os.RemoveAll(n.Data()))
	setClusterID(n)
	n.Restart()
	w.AwaitISR("t", 1, 2, 3)
	w.SameLogs("t")
}

func TestBrokerDoesNotBecomeAQuorumOfItsOwn(t *testing.T) {
	t.Parallel()
	w := withData(t, harness.StartLed(t, 2, quickStop))
	n := w.Node(2)
	n.Stop()
	config, own := string(check.ReadFile(t, n.Config())), "localhost:"+harness.FreePort(t)
	n.Configure("process.roles=broker,controller", "listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+own, "controller.quorum.voters=2@"+own)
	check.Contains(t, w.supervise(n)[0], "Starting would split the cluster")
	check.WriteFile(t, n.Config(), config)
	n.Restart()
	w.mustHaveAll()
}

func TestFormatAdviceInventsNoClusterID(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm)
	n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+n.Controller+",localhost:"+harness.FreePort(t))
	check.Contains(t, n.Refuses("its disk is empty"), "--cluster-id <cluster-id> ", "--no-initial-controllers", "klamm cluster quorum replace 1")
}

// Kafka and earlier releases write no list of the directories, and an upgrade often rewrites the configuration.
func TestDirectoryThatIsDroppedDuringAnUpgradeIsNoticed(t *testing.T) {
	t.Parallel()
	w := withData(t, startFromEnvironment(t, 1, twoDirs, quickStop))
	n := w.Node(1)
	n.Stop()
	check.NoError(t, os.RemoveAll(n.Data("klamm.directories")))
	check.NoError(t, os.RemoveAll(beside(n, "more", "klamm.directories")))
	config := string(check.ReadFile(t, n.Config()))
	n.Configure("log.dirs=" + n.Data())
	check.Contains(t, w.supervise(n)[0], "is gone and no longer in log.dirs")
	check.WriteFile(t, n.Config(), config)
	n.Restart()
	w.mustHaveAll()
}

// The steps are those of docs/operate/runbook.md, for a quorum with Kafka's settings.
func TestVoterWithoutItsMetadataLogKeepsItsReplicas(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := withData(t, startFromEnvironment(t, 3))
	n := w.Node(3)
	harness.MustRun(t, "feature", "upgrade", "kraft.version=1", "--yes", "-b", n.Address)
	n.Stop()
	check.NoError(t, os.RemoveAll(n.Data("__cluster_metadata-0")))
	check.Contains(t, n.Refuses("its metadata log is lost"), "#a-lost-metadata-log")
	n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+w.Node(1).Controller+","+w.Node(2).Controller)
	check.Contains(t, harness.MustRun(t, "storage", "reset-metadata", "-c", n.Config(), "--yes"), "klamm cluster quorum replace 3")
	n.Restart()
	harness.MustRun(t, "quorum", "replace", "3", "-b", n.Address)
	w.AwaitISR("replicated", 1, 2, 3)
	w.mustHaveAll()
}
