//go:build integration

package transactions

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// saramaTests are sarama's functional tests of transactions. It has one more,
// TestReadOnlyAndAllCommittedMessages, which skips itself as unreliable.
var saramaTests = []string{
	"TestFuncTxnProduceNoBegin", "TestFuncTxnCommitNoMessages", "TestFuncTxnProduce", "TestFuncTxnProduceEpochBump",
	"TestFuncTxnProduceAndCommitOffset", "TestFuncTxnProduceMultiTxn", "TestFuncTxnAbortedProduce", "TestFuncInitProducerId3",
	"TestFuncDescribeProducers", "TestFuncDescribeTransactions", "TestFuncListTransactions",
}

// saramaFailoverTest stops the coordinator, so it needs more than one node.
const saramaFailoverTest = "TestFuncTxnProduceWithBrokerFailure"

// saramaSetup replaces Docker, Toxiproxy and fixed ports in functional_test.go, which
// sets up the tests' environment. The tests themselves stay as they are.
var saramaSetup = map[string]string{
	`ReplicationFactor: 3,`:                  `ReplicationFactor: int16(len(brokers)),`,
	`const uncommittedTopic = .*`:            "$0\n" + `var brokers = strings.Split(os.Getenv("BROKERS"), ",")`,
	`"net/url"`:                              `$0; "net/http"`,
	`func setupToxiProxies\(.*`:              `$0 env.KafkaBrokerAddrs = brokers; return nil`,
	`func resetProxies\(.*`:                  `$0 return`,
	`func (start|stop)DockerTestBroker\(.*{`: `$0 _, failed := http.Get(fmt.Sprint(os.Getenv("CONTROL"), "/$1/", brokerID)); return failed`,
}

func TestSaramasOwnTests(t *testing.T) {
	harness.Soak(t)
	binary := buildSaramaTests(t)
	t.Run("one node", func(t *testing.T) {
		runSaramaTests(t, binary, &harness.Cluster{Nodes: []*harness.Node{harness.Start(t, settings...)}}, saramaTests)
	})
	t.Run("three nodes", func(t *testing.T) {
		runSaramaTests(t, binary, harness.StartCluster(t, 3, settings...), append(saramaTests, saramaFailoverTest))
	})
}

// buildSaramaTests builds the tests in a copy of the module that go.mod names.
func buildSaramaTests(t *testing.T) (binary string) {
	t.Helper()
	source, err := check.Command(t, "go", "list", "-f", "{{.Dir}}", "github.com/IBM/sarama").Output()
	check.NoError(t, err)
	dir := t.TempDir()
	setupFile := filepath.Join(dir, "functional_test.go")
	copyErr := os.CopyFS(dir, os.DirFS(strings.TrimSpace(string(source))))
	setup, err := os.ReadFile(setupFile)
	check.NoError(t, errors.Join(copyErr, err))
	for old, replacement := range saramaSetup {
		pattern := regexp.MustCompile(old)
		if !pattern.Match(setup) {
			t.Fatalf("sarama's functional_test.go no longer matches %s; update saramaSetup", old)
		}
		setup = pattern.ReplaceAll(setup, []byte(replacement))
	}
	check.WriteFile(t, setupFile, setup)
	binary = filepath.Join(dir, "sarama.test")
	build := check.Command(t, "go", "test", "-c", "-trimpath", "-vet=off", "-tags", "functional", "-o", binary)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build sarama's tests: %v\n%s", err, out)
	}
	return binary
}

func runSaramaTests(t *testing.T, binary string, c *harness.Cluster, tests []string) {
	t.Helper()
	// Nodes are stopped and started on the test's goroutine.
	requests, served := make(chan string), make(chan struct{}, 1)
	control := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests <- r.URL.Path
		select {
		case <-served:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(control.Close)

	cmd := exec.CommandContext(t.Context(), binary, "-test.v", "-test.timeout=10m", "-test.run=^("+strings.Join(tests, "|")+")$")
	// TOXIPROXY_ADDR tells the tests that a cluster exists. They no longer connect to it.
	cmd.Env = append(os.Environ(), "BROKERS="+strings.Join(c.Bootstrap(), ","), "CONTROL="+control.URL, "TOXIPROXY_ADDR="+control.URL, "KAFKA_VERSION=4.4.0")
	var out []byte
	ended := make(chan error, 1)
	go func() {
		var err error
		out, err = cmd.CombinedOutput()
		ended <- err
	}()
	for {
		select {
		case path := <-requests:
			var id int32
			if _, err := fmt.Sscanf(path, "/stop/%d", &id); err == nil {
				c.Node(id).Stop()
			} else if _, err := fmt.Sscanf(path, "/start/%d", &id); err == nil {
				c.Node(id).Restart()
			} else {
				t.Fatalf("unexpected request %s", path)
			}
			served <- struct{}{}
		case err := <-ended:
			for _, name := range tests {
				if !strings.Contains(string(out), "--- PASS: "+name+" ") {
					err = errors.Join(err, fmt.Errorf("%s did not pass", name))
				}
			}
			if err != nil {
				t.Errorf("%v\n%s", err, out)
			}
			return
		}
	}
}
