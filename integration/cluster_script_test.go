//go:build integration && linux

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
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
