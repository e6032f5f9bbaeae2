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
	"github.com/klamm/klamm/integration/internal/freeport"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// controllerPortOffset is how far the script puts a node's controller port above its broker port.
const controllerPortOffset = 100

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

// runClusterScript returns the script's output, and whether it has succeeded.
func runClusterScript(t *testing.T, args ...string) (string, bool) {
	t.Helper()
	cmd := check.Command(t, checkout.Path(t, "scripts", "cluster"), args...)
	cmd.Env = append(os.Environ(), "KLAMM="+harness.Binary(t))
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err == nil
}

// startByScript starts one node, which is stopped at the end of the test.
func startByScript(t *testing.T, dir, port string, settings ...string) (string, bool) {
	t.Helper()
	// check.Command would not run after the test's deadline, and the node would outlive the test.
	script := checkout.Path(t, "scripts", "cluster")
	t.Cleanup(func() { _ = exec.Command(script, "stop", dir).Run() })
	return runClusterScript(t, append([]string{"start", dir, "1", port}, settings...)...)
}

func TestClusterScriptSignalsOnlyItsOwnNodes(t *testing.T) {
	t.Parallel()
	original, copied, port := t.TempDir(), t.TempDir(), freeport.Pair(t, controllerPortOffset)
	if out, ok := startByScript(t, original, port); !ok {
		t.Fatal(out)
	}
	// The copy's pid file names a running process that is not the copy's node.
	check.NoError(t, os.Mkdir(filepath.Join(copied, "node1"), 0o755))
	check.Output(t, "", "cp", original+"/node1/pid", original+"/node1/server.properties", copied+"/node1")
	for _, args := range [][]string{{"pids", copied}, {"kill-node", copied, "1"}, {"stop", copied}} {
		if out, ok := runClusterScript(t, args...); !ok || out != "" {
			t.Errorf("%s printed %q", args[0], out)
		}
		if !rawconn.Responds("localhost:" + port) {
			t.Fatalf("%s has ended another directory's node", args[0])
		}
	}
}

func TestClusterScriptRefusesThePortOfAnotherProcess(t *testing.T) {
	t.Parallel()
	port := freeport.Pair(t, controllerPortOffset)
	if out, ok := startByScript(t, t.TempDir(), port); !ok {
		t.Fatal(out)
	}
	second := t.TempDir()
	want := "another process listens on localhost:" + port
	if out, ok := startByScript(t, second, port); ok || !strings.Contains(out, want) {
		t.Errorf("start printed %q, want a failure with %q", out, want)
	}
	if out, ok := runClusterScript(t, "start-node", second, "1"); ok || !strings.Contains(out, want) {
		t.Errorf("start-node printed %q, want a failure with %q", out, want)
	}
}

// TestClusterScript: scripts/cluster does what it says.
func TestClusterScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	port := freeport.Pair(t, controllerPortOffset)
	cluster := func(args ...string) string {
		t.Helper()
		out, ok := runClusterScript(t, args...)
		if !ok {
			t.Fatalf("%s failed: %s", args[0], out)
		}
		return out
	}
	if out, ok := startByScript(t, dir, port, "num.partitions=4"); !ok || out != "localhost:"+port {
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

func TestClusterScriptChoosesTheQuorum(t *testing.T) {
	t.Parallel()
	// start starts a node, waits for the kind of its quorum, and stops it.
	start := func(t *testing.T, dir, port, key, level string, settings ...string) {
		t.Helper()
		if out, ok := startByScript(t, dir, port, settings...); !ok {
			t.Fatal(out)
		}
		config := string(check.ReadFile(t, filepath.Join(dir, "node1", "server.properties")))
		check.Contains(t, config, "\n"+key+"=1@localhost:")
		check.Eventually(t, patience, "kraft.version "+level, func() bool {
			out, _, _ := harness.Run(t, "feature", "list", "-b", "localhost:"+port)
			return regexp.MustCompile(`kraft\.version +` + level).MatchString(out)
		})
		if out, ok := runClusterScript(t, "stop", dir); !ok {
			t.Fatal(out)
		}
	}
	t.Run("a new cluster is dynamic", func(t *testing.T) {
		t.Parallel()
		dir, port := t.TempDir(), freeport.Pair(t, controllerPortOffset)
		start(t, dir, port, "klamm.quorum.controllers", "1")
		start(t, dir, port, "klamm.quorum.controllers", "1")
	})
	t.Run("a static cluster stays static", func(t *testing.T) {
		t.Parallel()
		dir, port := t.TempDir(), freeport.Pair(t, controllerPortOffset)
		number, err := strconv.Atoi(port)
		check.NoError(t, err)
		start(t, dir, port, "controller.quorum.voters", "0", fmt.Sprint("controller.quorum.voters=1@localhost:", number+controllerPortOffset))
		start(t, dir, port, "controller.quorum.voters", "0")
	})
}

func TestClusterScriptRunsAReleaseWithoutTheKeyOfTheDynamicQuorum(t *testing.T) {
	t.Parallel()
	dir, script := t.TempDir(), checkout.Path(t, "scripts", "cluster")
	t.Cleanup(func() { _ = exec.Command(script, "stop", dir).Run() })
	check.Output(t, "", "env", "KLAMM="+harness.Released(t), script, "start", dir, "1", freeport.Pair(t, controllerPortOffset))
	check.Contains(t, string(check.ReadFile(t, filepath.Join(dir, "node1", "server.properties"))), "\ncontroller.quorum.voters=1@")
}
