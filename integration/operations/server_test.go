//go:build integration

package operations

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// refuses runs the binary, which must end by itself with the given exit code
// and say all of the texts.
func refuses(t *testing.T, code int, args []string, texts ...string) {
	t.Helper()
	cmd := check.Command(t, harness.Binary(t), args...)
	cmd.Dir = t.TempDir()
	timer := time.AfterFunc(30*time.Second, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != code {
		t.Errorf("klamm %s: %v, want exit code %d\n%s", strings.Join(args, " "), err, code, out)
	}
	check.Contains(t, string(out), texts...)
}

// A node refuses to start on a wrong directory or configuration, and says why.
func TestRefusals(t *testing.T) {
	t.Parallel()
	n := harness.New(t)
	unformatted := t.TempDir()
	foreign := t.TempDir()
	check.WriteFile(t, filepath.Join(foreign, "holiday.jpg"), "")
	otherNode := t.TempDir()
	check.WriteFile(t, filepath.Join(otherNode, "meta.properties"), "version=1\ncluster.id=x\nnode.id=7\ndirectory.id=_BjCpGvAHrYgXiSRFrxJ3Q\n")

	refuses(t, 1, []string{"server", n.Config(), "--override", "log.dirs=" + unformatted}, unformatted, "klamm storage format --cluster-id ", "--config "+n.Config())
	refuses(t, 1, []string{"server", n.Config(), "--override", "log.dirs=" + foreign}, foreign, "holiday.jpg")
	refuses(t, 1, []string{"server", n.Config(), "--override", "log.dirs=" + otherNode}, otherNode, "node 7", "node.id=1")
	refuses(t, 1, []string{"server", "--dev", "--listen", "localhost:0", "--data", foreign}, foreign, "holiday.jpg", "--data")
	refuses(t, 1, []string{"server", "--dev", "--listen", "localhost:0", "--data", otherNode}, otherNode, "node 7")
	refuses(t, 1, []string{"storage", "format", "-t", harness.ClusterID, "-c", n.Config()}, n.Data(), "--ignore-formatted")
	refuses(t, 2, []string{"server", n.Config(), "--override", "num.partitions=none"}, "num.partitions=none", "at least 1")
	refuses(t, 2, []string{"server", filepath.Join(foreign, "no.properties")}, "no.properties")
	refuses(t, 2, []string{"server"}, "--dev")
	refuses(t, 2, []string{"serve"}, `"serve"`)
	for _, dir := range []string{unformatted, foreign, otherNode} {
		if entries, err := os.ReadDir(dir); err != nil || len(entries) > 1 {
			t.Errorf("%s was written to: %v, %v", dir, entries, err)
		}
	}
}

// A node refuses directories that do not belong together, and several directories at a metadata
// version without JBOD.
func TestRefusedDirectories(t *testing.T) {
	t.Parallel()
	n := harness.New(t)
	other := t.TempDir()
	start := []string{"server", n.Config(), "--override", "log.dirs=" + n.Data() + "," + other}
	meta := check.ReadFile(t, filepath.Join(n.Data(), "meta.properties"))
	file := filepath.Join(other, "meta.properties")
	for content, texts := range map[string][]string{
		"version=1\ncluster.id=other\nnode.id=1\ndirectory.id=_BjCpGvAHrYgXiSRFrxJ3Q\n": {"cluster.id", `"other"`, harness.ClusterID},
		string(meta): {"the same directory.id"},
	} {
		check.WriteFile(t, file, content)
		refuses(t, 1, start, append(texts, file, filepath.Join(n.Data(), "meta.properties"))...)
	}

	old := formatted(t, "-r", "3.6")
	check.WriteFile(t, file, "version=1\ncluster.id="+harness.ClusterID+"\nnode.id=1\ndirectory.id=_BjCpGvAHrYgXiSRFrxJ3Q\n")
	refuses(t, 1, []string{"server", old.Config(), "--override", "log.dirs=" + old.Data() + "," + other},
		"multiple log directories (aka JBOD) are not supported in the current MetadataVersion 3.6-IV2; need 3.7-IV2 or higher")
}

// Only one process at a time can use a directory or a port.
func TestSecondStart(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	refuses(t, 1, []string{"server", n.Config(), "--override", "listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:" + harness.FreePort(t)}, n.Data())
	second := harness.New(t)
	second.Configure("listeners=PLAINTEXT://" + n.Address + ",CONTROLLER://" + second.Controller)
	refuses(t, 1, []string{"server", second.Config()}, n.Address, "address already in use")
	refuses(t, 2, []string{"server", "--dev", "--data", t.TempDir(), "--listen", n.Address}, n.Address, "in use")
	if !rawconn.Responds(n.Address) {
		t.Error("the first node does not answer any more")
	}
}

// SIGTERM leaves the marker that lets the next start skip recovery, removes the lock, and keeps all
// records.
func TestCleanStop(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	clustertest.CreateTopic(n.World(), "kept", 1)
	recs := clustertest.Sample(1000)
	clustertest.Write(n.World(), "kept", recs)
	n.Stop()
	if _, err := os.Stat(n.Data(".kafka_cleanshutdown")); err != nil {
		t.Errorf("no mark of a clean stop: %v", err)
	}
	if _, err := os.Stat(n.Data(".lock")); err == nil {
		t.Error("the lock file is still there")
	}
	n.Restart()
	clustertest.MustRead(n.World(), "kept", recs)
	if _, err := os.Stat(n.Data(".kafka_cleanshutdown")); err == nil {
		t.Error("the mark is still there while the node runs: a kill would look like a clean stop")
	}
	n.Stop()
}

// TestDev: klamm server --dev formats an empty directory, says how to connect,
// and finds everything again after kill -9.
func TestDev(t *testing.T) {
	t.Parallel()
	n := harness.StartDev(t)
	clustertest.CreateTopic(n.World(), "greetings", 1)
	recs := clustertest.Sample(1000)
	clustertest.Write(n.World(), "greetings", recs)
	n.Kill()
	n.Restart()
	clustertest.MustRead(n.World(), "greetings", recs)
	n.Stop()
	log := n.Log()
	if want := "bootstrap.servers=" + n.Address; !strings.Contains(log, want) || !strings.Contains(log, "klamm topic produce greetings -b "+n.Address) {
		t.Errorf("the output does not say how to connect (%s):\n%s", want, check.Clip(log))
	}
}

func TestIdleDevelopmentNodeWritesNothing(t *testing.T) {
	t.Parallel()
	n := harness.StartDev(t)
	clustertest.CreateTopic(n.World(), "greetings", 1)
	clustertest.Write(n.World(), "greetings", clustertest.Sample(10))
	n.AwaitNoWrites(6 * time.Second) // The high watermarks are due every 5 s.
}

// TestMetadataDump: our own dump reads a directory and a checkpoint.
func TestMetadataDump(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	clustertest.CreateTopic(n.World(), "dumped", 2)
	n.Stop()
	for _, args := range [][]string{
		{"metadata", "dump", n.Data()},
		{"metadata", "dump", "--json", n.Data()},
		{"metadata", "dump", n.Data("__cluster_metadata-0", "00000000000000000000.log")},
	} {
		if out := harness.MustRun(t, args...); !strings.Contains(out, "TOPIC_RECORD") || !strings.Contains(out, "dumped") {
			t.Errorf("klamm %s:\n%s", strings.Join(args, " "), check.Clip(out))
		}
	}
	checkpoint := n.Data("__cluster_metadata-0", "00000000000000000000-0000000000.checkpoint")
	check.Contains(t, harness.MustRun(t, "metadata", "dump", checkpoint), "metadata.version")
	refuses(t, 1, []string{"metadata", "dump", n.Config()}, n.Config())
}

// A start and a stop pass through Kafka's broker states, in the log and in the metric. The client
// port accepts connections only once the metric is 3.
func TestStates(t *testing.T) {
	t.Parallel()
	metrics := "localhost:" + harness.FreePort(t)
	n := harness.New(t, "klamm.metrics.listener="+metrics)
	n.Launch()
	for state := 0.0; state != 3; {
		before := rawconn.Responds(n.Address)
		state = brokerState(metrics)
		if state >= 0 && state < 3 && before {
			t.Errorf("the client port accepts in state %v", state)
		}
	}
	n.Await()
	_, body := clustertest.Get("http://" + metrics + "/metrics")
	check.Contains(t, body, "kafka_controller_kafkacontroller_activecontrollercount 1\n", "klamm_build_info{", "process_resident_memory_bytes ")
	n.Stop()
	if brokerState(metrics) >= 0 {
		t.Error("metrics are still served")
	}
	var states []string
	for line := range strings.Lines(n.Log()) {
		var entry struct {
			Message string
			Name    string `json:"state_name"`
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Message == "broker state" {
			states = append(states, entry.Name)
		}
	}
	if got := strings.Join(states, " "); got != "STARTING RECOVERY RUNNING PENDING_CONTROLLED_SHUTDOWN SHUTTING_DOWN" {
		t.Errorf("states in the log: %s", got)
	}
	refuses(t, 2, []string{"server", n.Config(), "--override", "klamm.metrics.listener=nowhere"}, "klamm.metrics.listener", "HOST:PORT")
}

// brokerState returns the metric, or -1 if it is not served.
func brokerState(address string) float64 {
	_, body := clustertest.Get("http://" + address + "/metrics")
	_, after, ok := strings.Cut(body, "\nkafka_server_kafkaserver_brokerstate ")
	if !ok {
		return -1
	}
	text, _, _ := strings.Cut(after, "\n")
	state, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return -1
	}
	return state
}
