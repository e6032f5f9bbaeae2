//go:build integration

package replication

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

var suite = flag.Bool("suite", false, "run franz-go's own tests too")

const franz = "github.com/twmb/franz-go/pkg/kgo"

// transactions is franz-go's test of transactions. It chains groups, so it does not run
// under restarts either.
const transactions = "TestTxnEtl"

// groups are the tests that take it for a failure when a group's member tells the
// application that its session ended. franz-go 1.22 does so, whatever the brokers do,
// where a coordinator moves and
//
//   - its JoinGroup meets a connection that a restart has closed (retryable.Request).
//   - a rebalance is on: SyncGroup meets a coordinator that knows nothing of it
//     (joinAndSync). A node that stops in order lets assignments be written first, and
//     says for a while where to go to, which Kafka's do not; it is not enough.
//   - its JoinGroup is moved on for as long as its session timeout.
const groups = "TestGroupETL|TestGroupSimple"

// needStableBrokers are the tests that a restart can fail, whatever the brokers do:
//
//   - franz-go does not send AlterShareGroupOffsets again after NOT_COORDINATOR (handleReqWithCoordinator).
//   - The test of regular expressions stops polling once it has records of any two topics, although it
//     subscribes to __consumer_offsets too.
const needStableBrokers = "TestShareGroupOffsetsAdmin|Test848RegexBrokerResolves"

// deliveryLimit is the value with which franz-go runs its tests on Kafka. TestShareGroupETL can release a
// record five times, and still expects it to be accepted.
const deliveryLimit = "group.share.delivery.count.limit=10"

// franz-go's own tests, with three replicas, pass while one node after the other is
// restarted. Those of consumer groups and transactions are left to TestFranzWholeSuite.
func TestFranzSuite(t *testing.T) {
	if !*suite {
		t.Skip("takes minutes: -suite")
	}
	w := startWithMinISR(t, deliveryLimit)
	run := franzTests(t, w.Cluster)
	done := make(chan error, 1)
	go func() {
		_, err := run("-test.skip", groups+"|"+transactions+"|"+needStableBrokers)
		done <- err
	}()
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

// inapplicable are the tests that skip themselves, with the reasons.
var inapplicable = map[string]string{
	"TestIssueProduceBrokerTooOldFailsRecords": "it needs a broker that does not advertise Produce v2; Kafka 4.4 advertises it for librdkafka's sake",
}

// All of franz-go's tests pass on one node and on three, and none skips itself for lack of
// a feature.
func TestFranzWholeSuite(t *testing.T) {
	if !*suite {
		t.Skip("takes minutes: -suite")
	}
	for name, cluster := range map[string]func(*testing.T) *harness.Cluster{
		"one node":    func(t *testing.T) *harness.Cluster { return harness.Start(t, deliveryLimit).World().Cluster },
		"three nodes": func(t *testing.T) *harness.Cluster { return startWithMinISR(t, deliveryLimit).Cluster },
	} {
		t.Run(name, func(t *testing.T) {
			skipped, err := franzTests(t, cluster(t), loginEnvironment(t)...)()
			if err != nil {
				t.Errorf("franz-go's tests: %v", err)
			}
			for _, test := range skipped {
				if inapplicable[test] == "" {
					t.Errorf("%s skipped itself", test)
				}
			}
		})
	}
}

// loginEnvironment starts a node for franz-go's tests of SCRAM and OAUTHBEARER, which take
// their own seed brokers. It returns the variables that enable them.
func loginEnvironment(t *testing.T) []string {
	t.Helper()
	const modules = "sasl.jaas.config=org.apache.kafka.common.security."
	n, address := harness.Configured(t, ""), "localhost:"+harness.FreePort(t)
	n.Configure(
		"listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+n.Controller+",SASL_PLAINTEXT://"+address,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER",
		"listener.name.sasl_plaintext.scram-sha-256."+modules+"scram.ScramLoginModule required;",
		"listener.name.sasl_plaintext.oauthbearer."+modules+`oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="node";`,
	)
	// franz-go's tests also log in with a wrong user and with an expired token.
	nodelog.Expect(t, "OAUTHBEARER accepts unsigned tokens")
	n.Format("--add-scram", "SCRAM-SHA-256=[name=user,password=secret]")
	n.Restart()
	return []string{"KGO_TEST_SCRAM_SEEDS=" + address, "KGO_TEST_OAUTH_SEEDS=" + address, "KGO_TEST_SCRAM=user:secret"}
}

var skippedTest = regexp.MustCompile(`--- SKIP: (\S+)`)

// franzTests builds franz-go's tests. run runs them with flags, and with a replica on each node.
func franzTests(t *testing.T, c *harness.Cluster, env ...string) (run func(flags ...string) (skipped []string, err error)) {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "kgo.test")
	if out, err := check.Command(t, "go", "test", "-c", "-o", binary, franz).CombinedOutput(); err != nil {
		t.Fatalf("build franz-go's tests: %v\n%s", err, out)
	}
	dir, err := check.Command(t, "go", "list", "-f", "{{.Dir}}", franz).Output() // where they find their files
	check.NoError(t, err)
	return func(flags ...string) (skipped []string, err error) {
		cmd := check.Command(t, binary, append([]string{"-test.v", "-test.timeout", "10m"}, flags...)...)
		cmd.Dir = strings.TrimSpace(string(dir))
		cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Bootstrap(), ","), "KGO_TEST_RF="+strconv.Itoa(len(c.Nodes)), "KGO_TEST_RECORDS=100000", "KGO_LOG_LEVEL=none")
		cmd.Env = append(cmd.Env, env...)
		out, err := cmd.CombinedOutput()
		for _, match := range skippedTest.FindAllStringSubmatch(string(out), -1) {
			skipped = append(skipped, match[1])
		}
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
		return skipped, err
	}
}

// All connections of the client are closed by then, also the connection for FindCoordinator.
func TestFranzFindsACoordinatorAfterAllNodesHaveRestarted(t *testing.T) {
	t.Parallel()
	if !*suite {
		t.Skip("is about franz-go: -suite")
	}
	w := startWithMinISR(t)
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
	req := &kmsg.OffsetFetchRequest{Group: "g"}
	if _, err := req.RequestWith(w.Within(), c); err != nil {
		t.Errorf("OffsetFetch: %v", err)
	}
}
