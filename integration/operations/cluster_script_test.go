//go:build integration && linux

package operations

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// The node's process ends and is reaped just before the script reads its state.
func TestClusterScriptStartsANodeThatHasJustEnded(t *testing.T) {
	t.Parallel()
	write := func(path, content string) {
		t.Helper()
		check.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check.NoError(t, os.WriteFile(path, []byte(content), 0o755))
	}
	old := check.Command(t, "sleep", "60")
	check.NoError(t, old.Start())
	go old.Wait()
	defer old.Process.Kill()
	dir, pid := t.TempDir(), strconv.Itoa(old.Process.Pid)
	pidFile := filepath.Join(dir, "node1", "pid")
	write(pidFile, pid)
	for _, reader := range []string{"cat", "grep"} {
		path, err := exec.LookPath(reader)
		check.NoError(t, err)
		write(filepath.Join(dir, "bin", reader),
			fmt.Sprintf("#!/bin/sh\nkill -9 %[1]s\nwhile [ -e /proc/%[1]s ]; do sleep 0.01; done\nexec %[2]s \"$@\"\n", pid, path))
	}
	cmd := check.Command(t, checkout.Path(t, "scripts", "cluster"), "start-node", dir, "1")
	cmd.Env = append(os.Environ(), "KLAMM=/bin/true", "PATH="+filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if now, _ := os.ReadFile(pidFile); err != nil || string(now) == pid {
		t.Errorf("start-node started no process: %v: %s", err, out)
	}
}

// TestClusterScript: scripts/cluster does what it says.
func TestClusterScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	port := harness.FreePort(t)
	script := checkout.Path(t, "scripts", "cluster")
	cluster := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(check.Output(t, "", append([]string{"env", "KLAMM=" + harness.Binary(t), script}, args...)...))
	}
	// check.Command would not run after the test's deadline, and the node would outlive the test.
	t.Cleanup(func() { _ = exec.Command(script, "stop", dir).Run() })
	if out := cluster("start", dir, "1", port, "num.partitions=4"); out != "localhost:"+port {
		t.Fatalf("start printed %q", out)
	}
	config, err := os.ReadFile(filepath.Join(dir, "node1", "server.properties"))
	if err != nil || !strings.Contains(string(config), "\nnum.partitions=4\n") {
		t.Errorf("the configuration lacks the given line: %v\n%s", err, config)
	}
	before := cluster("pids", dir)
	if !regexp.MustCompile(`^1 [0-9]+$`).MatchString(before) {
		t.Errorf("pids printed %q", before)
	}
	cluster("kill-node", dir, "1")
	if out := cluster("pids", dir); out != "" {
		t.Errorf("pids printed %q after the kill", out)
	}
	cluster("start-node", dir, "1")
	check.Eventually(t, patience, "a response after start-node", func() bool { return rawconn.Responds("localhost:" + port) })
	if after := cluster("pids", dir); after == before || after == "" {
		t.Errorf("pids printed %q, before the kill %q", after, before)
	}
	cluster("stop", dir)
	if out := cluster("pids", dir); out != "" {
		t.Errorf("pids printed %q after the stop", out)
	}
	if _, err := os.Stat(filepath.Join(dir, "node1", "data", ".kafka_cleanshutdown")); err != nil {
		t.Errorf("stop was not clean: %v", err)
	}
}
