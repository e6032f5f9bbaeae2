//go:build integration

package rolling

import (
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

var suite = flag.Bool("suite", false, "run franz-go's own tests too")

const franz = "github.com/twmb/franz-go/pkg/kgo"

// notRun are the tests that need SASL listeners or share groups. Those of KIP-848 skip
// themselves.
const notRun = "SCRAM|OAuth|ShareGroup"

// transactions is franz-go's test of transactions. It chains groups, so it runs without
// restarts too.
const transactions = "TestTxnEtl"

// groups are the tests that take it for a failure when a group's member tells the
// application that its session ended. franz-go 1.22 does so, whatever the brokers do,
// where a coordinator moves and
//
//   - FindCoordinator goes to a broker that was restarted since, or is away: it is sent
//     once (doLoadCoordinators), and an OffsetFetch that needs it is not tried again
//     (handleShardedReq), a JoinGroup once only (retryable.Request). TestFranzGivesUp
//     shows it, and on Apache Kafka it is the same.
//   - a rebalance is on: SyncGroup meets a coordinator that knows nothing of it
//     (joinAndSync). A node that stops in order lets assignments be written first, and
//     says for a while where to go to, which Kafka's do not; it is not enough.
//   - its JoinGroup is moved on for as long as its session timeout.
const groups = "TestGroupETL|TestGroupSimple"

// franz-go's own tests, with three replicas, pass while one node after the other is
// restarted; those of groups while none is.
func TestFranzSuite(t *testing.T) {
	if !*suite {
		t.Skip("takes minutes: -suite")
	}
	w := start(t)
	run := franzTests(t, w.Cluster)
	if err := run("-test.run", groups); err != nil {
		t.Errorf("franz-go's tests of groups: %v", err)
	}
	done := make(chan error, 1)
	go func() { done <- run("-test.skip", notRun+"|"+groups+"|"+transactions) }()
	restarts := 0
	for id := int32(1); ; id = id%3 + 1 {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("franz-go's tests: %v", err)
			}
			t.Logf("%d restarts meanwhile", restarts)
			return
		case <-time.After(2 * time.Second): // of all nodes
		}
		w.AwaitCanStop(id)
		w.Node(id).Stop()
		w.Node(id).Restart()
		restarts++
	}
}

func TestFranzTransactions(t *testing.T) {
	if !*suite {
		t.Skip("takes minutes: -suite")
	}
	for name, cluster := range map[string]func(*testing.T) *harness.Cluster{
		"one node":    func(t *testing.T) *harness.Cluster { return harness.Start(t).World().Cluster },
		"three nodes": func(t *testing.T) *harness.Cluster { return start(t).Cluster },
	} {
		t.Run(name, func(t *testing.T) {
			if err := franzTests(t, cluster(t))("-test.run", transactions); err != nil {
				t.Errorf("franz-go's test of transactions: %v", err)
			}
		})
	}
}

// franzTests builds franz-go's tests. run runs them with flags, and with a replica on each node.
func franzTests(t *testing.T, c *harness.Cluster) (run func(flags ...string) error) {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "kgo.test")
	if out, err := exec.Command("go", "test", "-c", "-o", binary, franz).CombinedOutput(); err != nil {
		t.Fatalf("build franz-go's tests: %v\n%s", err, out)
	}
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", franz).Output() // where they find their files
	if err != nil {
		t.Fatal(err)
	}
	return func(flags ...string) error {
		cmd := exec.Command(binary, append([]string{"-test.v", "-test.timeout", "10m"}, flags...)...)
		cmd.Dir = strings.TrimSpace(string(dir))
		cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Bootstrap(), ","), "KGO_TEST_RF="+strconv.Itoa(len(c.Nodes)), "KGO_TEST_RECORDS=100000", "KGO_LOG_LEVEL=none")
		out, err := cmd.CombinedOutput()
		passed := strings.Count(string(out), "--- PASS: Test")
		t.Logf("%v: %d tests and parts of tests passed", flags, passed)
		if err == nil && passed == 0 {
			err = errors.New("no test ran")
		}
		if err != nil {
			for line := range strings.Lines(string(out)) {
				if strings.Contains(line, "_test.go:") && !strings.Contains(line, ": deleting ") || strings.Contains(line, "--- FAIL") {
					t.Log(strings.TrimSpace(line))
				}
			}
		}
		return err
	}
}

// All nodes are there, but were restarted, and franz-go's client is told to try again
// whenever a connection ends: still it gives up where it looks for a coordinator. If it
// no longer does, its tests of groups should be run under restarts.
func TestFranzGivesUp(t *testing.T) {
	if !*suite {
		t.Skip("is about franz-go: -suite")
	}
	w := start(t)
	c := w.NewClient(kgo.AlwaysRetryEOF(), kgo.ConnIdleTimeout(10*time.Minute))
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(w.Within(), c); err != nil {
		t.Fatal(err)
	}
	for _, b := range append(c.SeedBrokers(), c.DiscoveredBrokers()...) { // connect to all
		if _, err := b.Request(w.Within(), kmsg.NewPtrListGroupsRequest()); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []int32{1, 2, 3} {
		w.AwaitCanStop(id)
		w.Node(id).Stop()
		w.Node(id).Restart()
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = "g"
	if _, err := req.RequestWith(w.Within(), c); !errors.Is(err, io.EOF) {
		t.Errorf("it says %v", err)
	}
}
