package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func TestConfigCheckRefusesWhatTheStartRefuses(t *testing.T) {
	root := t.TempDir()
	in := func(path string) string { return filepath.Join(root, path) }
	for dirs, cluster := range map[string]string{in("a") + "," + in("b"): "c", in("stranger"): "other"} {
		expectOutput(t, []string{"storage", "format", "-t", cluster, "-c", serverProperties(t, dirs)}, 0)
	}
	for _, dir := range []string{"b/orders-0", "foreign/photos"} {
		if err := os.MkdirAll(in(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		dirs, clusterID, want string
		extra                 []string
	}{
		{in("new"), "4L6g3nShT-eMCtK--X86sw  # checked", "expected an ID without blanks", nil},
		{in("${env:DATA}"), "c", "unresolved reference", nil},
		{in("foreign"), "", "is not a log directory", nil},
		{in("a/meta.properties"), "", "not a directory", nil},
		{in("a"), "", "belongs to node 1", []string{"node.id=2", "controller.quorum.voters=2@localhost:9093"}},
		{in("a") + "," + in("stranger"), "", `has cluster.id "other"`, nil},
		{in("a") + "," + in("b"), "", "would found an empty cluster", nil},
		{in("a"), "", "is a directory", []string{"klamm.audit.log=" + root}},
		{in("a"), "", "no such file or directory", []string{"klamm.audit.log=" + in("missing/audit.log")}},
	} {
		t.Setenv("CLUSTER_ID", test.clusterID)
		file := serverProperties(t, test.dirs, test.extra...)
		expectOutput(t, []string{"config", "check", file}, 2, test.want)
		if code, log := refusedStart(t, "server "+file); code == 0 || !strings.Contains(log, test.want) {
			t.Errorf("the start in %s ended with %d, want %q:\n%s", test.dirs, code, test.want, log)
		}
	}
	expectOutput(t, []string{"config", "check", serverProperties(t, in("a"), "klamm.metrics.listener=:9092")}, 2, "as the listener PLAINTEXT has")
}

func TestConfigCheckComesBeforeTheFormat(t *testing.T) {
	first, second := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	file := serverProperties(t, first)
	expectOutput(t, []string{"config", "check", "--strict", file}, 0, "is not formatted yet")
	t.Setenv("CLUSTER_ID", "c")
	if out := expectOutput(t, []string{"config", "check", file}, 0); strings.Contains(out, "formatted") || cli.PathExists(first) {
		t.Errorf("the start would format the directory, and the check must not:\n%s", out)
	}
	expectOutput(t, []string{"storage", "format", "-c", file}, 0)
	t.Setenv("CLUSTER_ID", "wrong # but ignored")
	expectOutput(t, []string{"config", "check", "--strict", file}, 0, "CLUSTER_ID is ignored")
	expectOutput(t, []string{"config", "check", serverProperties(t, first+","+second)}, 0, "warning: the node does not start until "+second)
}

func TestConfigCheckRefusesWhatOpeningTheStoresRefuses(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a")
	const noReplica = "is not in the form of topic-partition"
	refuses := func(want, dirs string, extra ...string) {
		t.Helper()
		expectOutput(t, []string{"config", "check", serverProperties(t, dirs, extra...)}, 2, want)
	}
	refuses(noReplica, dir+","+dir+"/x")
	refuses(noReplica, dir, "metadata.log.dir="+dir+"/x/meta")
	refuses("as the listener PLAINTEXT has", dir, "klamm.metrics.listener=127.0.0.1:9092")
	expectOutput(t, []string{"config", "check", serverProperties(t, dir+","+dir+"b", "klamm.metrics.listener=127.0.0.2:9092")}, 0)

	dir = t.TempDir()
	n := startDev(t, dir)
	n.expect(t, 0, "topic create t")
	const added = "controller.quorum.voters=1@localhost:9093,2@localhost:9094"
	for range 2 { // running, and then stopped
		expectOutput(t, []string{"config", "check", serverProperties(t, dir)}, 0)
		refuses("the configured voters [1 2] are not those of the metadata log, [1]", dir, added)
		n.stop()
	}
	if err := os.Mkdir(filepath.Join(dir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, []string{"config", "check", serverProperties(t, dir)}, 0)
	if err := os.Mkdir(filepath.Join(dir, "backup"), 0o700); err != nil {
		t.Fatal(err)
	}
	refuses(noReplica, dir)
	if code, log := refusedStart(t, "server --dev --listen localhost:0 --data "+dir); code == 0 || !strings.Contains(log, noReplica) {
		t.Errorf("the start ended with %d:\n%s", code, log)
	}
	expectOutput(t, []string{"config", "check", serverProperties(t, dir, "process.roles=controller", "listeners=CONTROLLER://localhost:9093")}, 0)
}
