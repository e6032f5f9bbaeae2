//go:build integration

package operations

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

func TestHealthReportsADiskThatFillsUp(t *testing.T) {
	t.Parallel()
	n := harness.New(t, harness.WithMetrics)
	n.MountVolume(256 << 20)
	n.Restart()
	s := newShell(n.World())
	s.await(0, "cluster health", "healthy true")
	free := n.Fill(64 << 20)
	s.await(0, "cluster health", "warning: log directory "+n.Data()+" of broker 1 is short of space")
	free()
	free = n.Fill(4 << 20)
	s.await(1, "cluster health", "problem: log directory "+n.Data()+" of broker 1 is full and refuses writes", "of 268435456 bytes free")
	s.expect(1, "cluster health --json", `"kind": "disk_full"`, `"severity": "error"`, `"node": 1`)
	series, _ := n.Metrics()
	dir := fmt.Sprintf("{logDirectory=%q}", n.Data())
	for name, want := range map[string]float64{
		`klamm_problems{kind="disk_full",severity="error"}`: 1, "klamm_log_directory_full" + dir: 1, "klamm_log_directory_size_bytes" + dir: 256 << 20,
	} {
		if series[name] != want {
			t.Errorf("%s is %v, want %v", name, series[name], want)
		}
	}
	free()
	s.await(0, "cluster health", "healthy true")
}

func TestHealthReportsTheDiskOfAController(t *testing.T) {
	t.Parallel()
	klamm := []harness.Kind{harness.Klamm}
	c := harness.StartSplit(t, klamm, klamm, harness.WithMetrics, "controlled.shutdown.enable=false")
	s, n := newShell(harness.NewWorld(t, c)), c.Controllers[0]
	n.Stop()
	n.MountVolume(256 << 20)
	n.Restart()
	free := n.Fill(30 << 20)
	s.await(0, "cluster health", "warning: metadata directory "+n.Data()+" of node 101 is short of space")
	free()
	n.Fill(8 << 20)
	s.await(1, "cluster health", "problem: metadata directory "+n.Data()+" of node 101 is almost full")
	const full = `klamm_problems{kind="disk_full",severity="error"}`
	if series, _ := n.Metrics(); series[full] != 1 {
		t.Errorf("%s is %v on the controller, want 1", full, series[full])
	}
}

func TestHealthAllowsALongHeartbeatInterval(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	klamm := []harness.Kind{harness.Klamm}
	c := harness.StartSplit(t, klamm, klamm, "broker.session.timeout.ms=60000")
	s, n := newShell(harness.NewWorld(t, c)), c.Node(1)
	n.Stop()
	n.Configure("broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=3000", "klamm.fast.failure.detection=false")
	n.Restart()
	for begin := time.Now(); time.Since(begin) < 4*time.Second && !t.Failed(); {
		s.expect(0, "cluster health", "healthy true")
	}
}

func TestHealthAdviceFitsTheBrokersThatAreLeft(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	c := harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k, k})
	s := newShell(harness.NewWorld(t, c))
	s.CreateOn("pair", []int32{1, 3})
	c.Node(3).Stop()
	s.await(1, "cluster health", "broker 3 is down; start it, or remove it with klamm broker decommission 3")
	s.expect(0, "broker decommission 3 --dry-run")

	c.Node(3).Restart()
	s.CreateOn("everywhere", []int32{1, 2, 3})
	s.AwaitISR("pair", 1, 3)
	c.Node(3).Stop()
	s.await(1, "cluster health", "broker 3 is down; start it; if it is permanently lost, replace it")
	s.expect(1, "broker decommission 3 --dry-run", "add a broker first")
}

func TestHealthGivesOnePieceOfAdviceForOneCause(t *testing.T) {
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	c := harness.StartCluster(t, 3, "auto.leader.rebalance.enable=false")
	s := newShell(harness.NewWorld(t, c))
	s.expect(0, "feature upgrade kraft.version=1 --yes")
	s.CreateOn("t", []int32{3, 1, 2})
	c.Node(3).Kill()
	s.await(1, "cluster health --json", `"kind": "voter_lagging"`, `"kind": "broker_down"`)
	text := s.expect(1, "cluster health", "problem: broker 3 is down; start it; if it is permanently lost, replace it", "such as t-0, because broker 3 is down")
	check.Equal(t, "problems", strings.Count(text, "problem: "), 2)

	c.Node(3).Restart()
	s.await(0, "cluster health", "1 partition(s) are not led by their preferred replica")
	s.await(0, "broker list --json", `"leaders": 0,`+"\n"+` "preferred": 1`)
	s.expect(0, "partition elect --all --yes")
	s.await(0, "broker list --json", `"leaders": 1,`+"\n"+` "preferred": 1`)

	s.CreateOn("single", []int32{3})
	s.await(1, "can-stop 3", "klamm topic alter single -r 2", "klamm partition move single/0 --to")

	s.expect(0, "quorum remove 3")
	text = s.await(0, "cluster health", "warning: controller 3 has no vote, and the quorum has 2 voters, and so tolerates no failure; run klamm cluster quorum add 3")
	check.Equal(t, "warnings about the quorum", strings.Count(text, "voters, "), 1)
}

func TestHealthWithoutAQuorumSaysThatTheMetadataIsStale(t *testing.T) {
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	c := harness.StartCluster(t, 3)
	s := newShell(harness.NewWorld(t, c))
	s.CreateOn("t", []int32{1, 2, 3})
	s.awaitEverywhere(0, "metadata explain t/0") // Without a quorum, the survivor could no longer learn of the topic.
	survivor := s.Controller()%3 + 1
	for _, id := range c.Others(survivor) {
		c.Node(id).Signal(syscall.SIGSTOP) // so that neither sees the other die
	}
	for _, id := range c.Others(survivor) {
		c.Node(id).Kill()
	}
	s.await(1, "cluster health", "problem: the metadata is stale", fmt.Sprintf("running brokers %d\n", survivor),
		fmt.Sprintf("broker %d does not respond at", c.Others(survivor)[0]))
	// The console has such a timeout. It allows only one wait for the controller.
	s.await(1, "cluster health --timeout 10s", "problem: the metadata is stale")
	s.await(0, "topic list", "warning: this may be out of date")
	s.await(0, "metadata explain t/0", "warning: this may be out of date")
	check.Equal(t, "sections with advice", strings.Count(s.expect(1, "cluster health"), "see: klamm manual docs/operate/runbook.md#"), 1)
}

func TestHealthListsLostRecordsUntilTheyAreAcknowledged(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	c := harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k}, "min.insync.replicas=1")
	s := newShell(harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond)))
	s.CreateOn("t", []int32{1, 2})
	s.SetTopicConfigs("t", "unclean.leader.election.enable=true")
	s.Produce("t", "kept")
	c.Node(2).Stop()
	s.Produce("t", "lost")
	c.Node(1).Stop()
	c.Node(2).Restart()
	s.AwaitISR("t", 2)
	c.Node(1).Restart()
	s.AwaitISR("t", 1, 2)
	const listed = "problem: on broker 1, t-0 has lost offsets 1 to 1"
	s.await(1, "cluster health", listed, "klamm partition acknowledge t/0")
	c.Node(1).Stop()
	c.Node(1).Restart()
	s.await(1, "cluster health", listed)
	s.expect(0, "partition acknowledge t/0 --yes")
	s.await(0, "cluster health", "healthy true")
}

func TestHealthNamesTheCauseOfAnOfflineReplica(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	s := newShell(n.World())
	nodelog.Fault(t)
	check.WriteFile(t, n.Data("t-0"), "")
	s.expect(0, "topic create t")
	s.await(1, "cluster health", "problem: the replica of t-0 on broker 1 is offline", n.Data("t-0"))
	check.NoError(t, os.Remove(n.Data("t-0")))
	s.await(0, "cluster health", "healthy true")
}

func TestChecksSayWhatThePrincipalCannotSee(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(harness.Authorizer...)
	s := newShell(n.World(security.Options("admin")...))
	admin, alice := s.as(security.CommandConfig("admin", harness.Password("admin"))), s.as(security.CommandConfig("alice", harness.Password("alice")))
	s.CreateOn("secret", []int32{1})
	alice.await(0, "cluster health", "not checked: disks, lost records, and topics that this principal may not describe")
	admin.expect(0, "acl add User:alice describe cluster")
	alice.await(0, "cluster health", "not checked: topics that this principal may not describe: 1")
	if r := alice.run("can-stop 1"); r.code == 0 || !r.has("needs Describe on all topics") || strings.Contains(r.stdout+r.stderr, "secret") {
		t.Errorf("can-stop exited with %d:\n%s%s", r.code, r.stdout, r.stderr)
	}
}

func TestRecoverAllSaysThatOfflinePartitionsAreHidden(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(harness.Authorizer...)
	s := newShell(n.World(security.Options("admin")...))
	admin, alice := s.as(security.CommandConfig("admin", harness.Password("admin"))), s.as(security.CommandConfig("alice", harness.Password("alice")))
	admin.expect(0, "acl add User:alice alter cluster")
	admin.expect(0, "topic create healthy")
	alice.await(0, "partition recover --all", "no partition is offline")
	nodelog.Fault(t)
	check.WriteFile(t, n.Data("secret-0"), "")
	admin.expect(0, "topic create secret")
	admin.await(1, "partition recover --all --dry-run", "secret")
	alice.await(1, "partition recover --all --yes", "1 partition(s) are offline or under-replicated in topics that this principal may not describe")
}
