//go:build integration

package operations

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// formatted is a node that was formatted with options, and not started.
func formatted(t *testing.T, options ...string) *harness.Node {
	t.Helper()
	n := harness.Configured(t, harness.Klamm)
	n.Format(options...)
	return n
}

// finalized are a node's finalized features.
func finalized(n *harness.Node) map[string]int16 {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	levels := map[string]int16{}
	for _, f := range harness.Ask[*kmsg.ApiVersionsResponse](n.World(), req).FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	return levels
}

// A cluster at an old release writes only the record types and versions of that release, because
// others would stop its readers.
func TestFormatReleaseVersions(t *testing.T) {
	t.Parallel()
	for release, c := range map[string]struct {
		level int16
		// Versions of these records, and what is not there at all.
		register, partition, registered string
		absent                          []string
	}{
		"3.3-IV3": {7, "1", "0", "1", []string{"REGISTER_CONTROLLER_RECORD", "BEGIN_TRANSACTION_RECORD", "directories", "cordoned", "logDirs"}},
		"3.6-IV2": {14, "2", "0", "1", []string{"REGISTER_CONTROLLER_RECORD", "directories", "cordoned", "logDirs"}},
		"3.9-IV0": {21, "3", "1", "1", []string{"eligibleLeaderReplicas", "CLEAR_ELR", "cordoned"}},
		"4.2-IV1": {29, "3", "2", "1", []string{"cordoned"}},
		"4.3-IV0": {30, "4", "2", "3", nil},
	} {
		t.Run(release, func(t *testing.T) {
			n := formatted(t, "--release-version", release)
			n.Restart()
			if levels := finalized(n); levels["metadata.version"] != c.level {
				t.Errorf("finalized: %v", levels)
			}
			clustertest.CreateTopic(n.World(), "orders", 3)
			recs := clustertest.Sample(100)
			clustertest.Write(n.World(), "orders", recs)
			n.Kill()
			n.Restart()
			clustertest.MustRead(n.World(), "orders", recs)
			n.Stop()
			dump := harness.MustRun(t, "metadata", "dump", n.Data())
			check.Contains(t, dump,
				fmt.Sprintf(`"name":"metadata.version","featureLevel":%d`, c.level),
				`"type":"REGISTER_BROKER_RECORD","version":`+c.register+",",
				`"type":"PARTITION_RECORD","version":`+c.partition+",")
			for _, unwanted := range c.absent {
				if strings.Contains(dump, unwanted) {
					t.Errorf("%s is in the log", unwanted)
				}
			}
			if c.absent == nil && !strings.Contains(dump, `"type":"BROKER_REGISTRATION_CHANGE_RECORD","version":`+c.registered) {
				t.Errorf("no registration change of version %s", c.registered)
			}
		})
	}
}

// A running cluster is upgraded from the oldest release to the newest, and then writes the newer
// records.
func TestUpgradeRelease(t *testing.T) {
	t.Parallel()
	n := formatted(t, "--release-version", "3.3-IV3")
	n.Restart()
	clustertest.CreateTopic(n.World(), "old", 1)
	check.Output(t, "", harness.KafkaTools(t), "features", "--bootstrap-server", n.Address, "upgrade", "--feature", "metadata.version=33", "--feature", "eligible.leader.replicas.version=1")
	if levels := finalized(n); len(levels) != 2 || levels["metadata.version"] != 33 || levels["eligible.leader.replicas.version"] != 1 {
		t.Errorf("finalized: %v", levels)
	}
	clustertest.CreateTopic(n.World(), "new", 1)
	n.Stop()
	n.Restart()
	clustertest.CreateTopic(n.World(), "newer", 1)
	n.Stop()
	dump := harness.MustRun(t, "metadata", "dump", n.Data())
	_, after, _ := strings.Cut(dump, `"featureLevel":33`)
	check.Contains(t, after, "REGISTER_CONTROLLER_RECORD", `"type":"PARTITION_RECORD","version":2`, `"type":"REGISTER_BROKER_RECORD","version":4`, "logDirs", "cordonedLogDirs")
}

// B188: a credential that is added by the format exists after the first start.
func TestFormatScram(t *testing.T) {
	t.Parallel()
	n := formatted(t, "--add-scram", "SCRAM-SHA-256=[name=admin,password=secret]", "-S", "SCRAM-SHA-512=[name=bob,iterations=8192,password=pencil]")
	for range 2 {
		n.Restart()
		got := map[string]string{}
		for _, r := range harness.Ask[*kmsg.DescribeUserSCRAMCredentialsResponse](n.World(), kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()).Results {
			for _, c := range r.CredentialInfos {
				got[r.User] += fmt.Sprint(c.Mechanism, "/", c.Iterations)
			}
		}
		if len(got) != 2 || got["admin"] != "1/4096" || got["bob"] != "2/8192" {
			t.Errorf("credentials: %v", got)
		}
		n.Stop()
	}
}

// B189: the node starts in the mode that the format has printed.
func TestStandalone(t *testing.T) {
	t.Parallel()
	n := harness.New(t)
	n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+n.Controller)
	refuses(t, 1, []string{"server", n.Config()}, "was not formatted with --standalone")
	check.NoError(t, os.RemoveAll(n.Data()))
	if out := n.Format("--standalone"); !strings.Contains(out, "Formatting dynamic metadata voter directory "+n.Data()) {
		t.Fatal(out)
	}
	for range 2 {
		n.Restart()
		if levels := finalized(n); levels["kraft.version"] != 1 {
			t.Errorf("finalized: %v", levels)
		}
		n.Kill()
	}
	n.Restart()
	status := check.Output(t, "", harness.KafkaTools(t), "metadata-quorum", "--bootstrap-server", n.Address, "describe", "--status")
	if !strings.Contains(status, `"endpoints": ["CONTROLLER://`+n.Controller+`"]`) || strings.Contains(status, `"directoryId": "AAAAAAAAAAAAAAAAAAAAAA"`) {
		t.Error(status)
	}
	n.Stop()
	dump := harness.MustRun(t, "metadata", "dump", n.Data("__cluster_metadata-0", "00000000000000000000.log"))
	if strings.Count(dump, "KRaftVoters") != 1 || strings.Count(dump, "LeaderChange") != 3 {
		t.Errorf("%d voters, %d leaders", strings.Count(dump, "KRaftVoters"), strings.Count(dump, "LeaderChange"))
	}
}
