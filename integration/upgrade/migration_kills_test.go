//go:build integration

package upgrade

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol/client"
)

// withKills runs a command until it ends by itself, and kills it after ever longer random times.
func withKills(command func() *exec.Cmd) ([]byte, error) {
	var output bytes.Buffer
	for limit := 20 * time.Millisecond; ; limit += limit / 4 {
		cmd := command()
		cmd.Stdout, cmd.Stderr = &output, &output
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		kill := time.AfterFunc(rand.N(limit), func() { _ = cmd.Process.Kill() })
		err := cmd.Wait()
		if kill.Stop(); cmd.ProcessState.Exited() {
			return output.Bytes(), err
		}
		output.WriteString("(killed)\n")
	}
}

func revertWithKills(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		if out, err := withKills(func() *exec.Cmd { return check.Command(t, harness.Binary(t), "migrate", "revert", n.Config()) }); err != nil {
			t.Fatalf("migrate revert: %v\n%s", err, out)
		}
	}
}

func TestSecuredCombinedNodesMoveDespiteKills(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	w := newMigrated(t, s.StartCluster(3, slices.Concat(migrationSettings, harness.Authorizer)...), s.Options("admin")...)
	w.write("before")
	as := func(user string) []string {
		return []string{"-b", w.Nodes[1].Address, "--command-config", s.CommandConfig(user, harness.Password(user))}
	}
	if r := w.check(as("alice")...); !mentions(r.Unchecked, "the configuration of brokers/2") {
		t.Errorf("without permissions: %+v", r)
	}

	// Node 1 misses a topic, and must get it from another node's log.
	w.Nodes[0].Stop()
	w.AwaitISR("before", 2, 3)
	if r := w.check(as("admin")...); !mentions(r.Blockers, "broker 1 is down") || !mentions(r.Warnings, "combined nodes") || !mentions(r.Steps, "controllers 1, 2, 3") {
		t.Errorf("with a stopped node: %+v", r)
	}
	w.CreateOn("late", []int32{2, 3})
	w.Nodes[1].Kill()
	w.Nodes[2].Kill()
	revertWithKills(t, w.Nodes...)
	check.Contains(t, w.Nodes[0].Refuses("a node of Kafka's quorum"), "klamm storage migrate node")
	expectLogOnlyForNodes(w, s, w.Nodes[0])
	harness.MigrateWith(t, withKills, w.Nodes...)
	w.AwaitISR("late", 2, 3)
	w.write("after")
	w.SameMetadata(w.Nodes...)
}

// expectLogOnlyForNodes lets a node wait alone, and asks for its log with and without permission.
func expectLogOnlyForNodes(w *migrated, s *harness.Security, n *harness.Node) {
	cmd := exec.CommandContext(w.T.Context(), harness.Binary(w.T), "migrate", "node", n.Config())
	check.NoError(w.T, cmd.Start())
	receivesLog := func(user string) bool {
		dialer := &tls.Dialer{Config: s.TLS(user)}
		conn, err := client.DialStream(w.Within(), n.Controller, client.Config{Dial: dialer.DialContext, SASL: s.Login(user, harness.Password(user))})
		if err != nil {
			return false
		}
		defer conn.Close()
		fmt.Fprintf(conn, "klamm migrate 1\n"+`{"status":{"clusterId":%q},"wantLog":true}`, harness.ClusterID)
		archive, _ := io.ReadAll(conn) // a refusal may reset the connection
		return len(archive) > 0
	}
	w.Await("the log for a node's principal", func() bool { return receivesLog(harness.NodeUser) })
	if receivesLog("alice") {
		w.T.Error("a user without ClusterAction has received the metadata log")
	}
	if err := cmd.Process.Kill(); err != nil || cmd.Wait() == nil {
		w.T.Fatalf("the command did not wait for the other voters: %v", err)
	}
	check.Contains(w.T, n.Refuses("a frozen log"), "partly migrated")
}

func TestObserverMovesBeforeItHasFetchedARecord(t *testing.T) {
	t.Parallel()
	w := newMigrated(t, harness.StartDynamic(t, 1, 1, 3, migrationSettings...))
	voter, observer := w.Controllers[0], w.Controllers[1]
	clustertest.Kill(voter, observer)
	check.NoError(t, os.RemoveAll(observer.Data()))
	observer.Format("--no-initial-controllers")
	observer.Restart()
	observer.Kill()

	revertWithKills(t, voter, observer)
	harness.MigrateWith(t, withKills, voter, observer)
	w.write("after")
	w.SameMetadata(w.All()...)
}

func TestDynamicQuorumMovesDespiteKillsAndTakesNewVoters(t *testing.T) {
	t.Parallel()
	w := newMigrated(t, harness.StartDynamic(t, 3, 1, 3, migrationSettings...))
	w.write("before")
	clustertest.Kill(w.Controllers...)
	// As after a power loss, the last records are only in the Raft stores.
	for _, n := range w.Controllers[:3] {
		check.NoError(t, os.Truncate(n.Data(offline.MetadataLogDir, "00000000000000000000.log"), 100))
	}
	revertWithKills(t, w.Controllers...)
	harness.MigrateWith(t, withKills, w.Controllers...)
	w.write("after")

	// The former observer has no log of its own, so it must get the inherited state.
	harness.MustRun(t, "quorum", "add", "104", "-b", clustertest.Servers(w.World))
	w.Controllers[0].Stop()
	w.write("with-a-new-voter")
	w.SameMetadata(w.All()[1:]...)
}
