//go:build integration

// Package strace injects faults into the system calls of a running process.
package strace

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// Fault is a fault in strace's syntax, for some calls on some files.
type Fault struct {
	Calls, Effect string
	Paths         []string
}

// Inject attaches program, which is strace, to a process until stop or the end of the test. trace
// returns the affected calls so far.
func Inject(t testing.TB, program string, pid int, f Fault) (trace func() string, stop func()) {
	t.Helper()
	nodelog.Fault(t)
	out := filepath.Join(t.TempDir(), "trace")
	args := []string{
		"-f", "-y", "-qq", "-o", out, "-p", fmt.Sprint(pid),
		"-e", "signal=none", "-e", "trace=" + f.Calls, "-e", "inject=" + f.Calls + ":" + f.Effect,
	}
	for _, path := range f.Paths {
		args = append(args, "-P", path)
	}
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	check.NoError(t, cmd.Start())
	stop = func() {
		_ = cmd.Process.Kill() // it ends with the process
		_ = cmd.Wait()
	}
	t.Cleanup(stop)
	return func() string {
		text, _ := os.ReadFile(out) // missing until strace has started
		return string(text)
	}, stop
}

// IsAttached reports whether all threads of a process have a tracer.
func IsAttached(t testing.TB, pid int) bool {
	t.Helper()
	return !slices.ContainsFunc(check.Glob(t, fmt.Sprintf("/proc/%d/task/*/status", pid)), func(path string) bool {
		status, _ := os.ReadFile(path) // the thread may have ended
		return strings.Contains(string(status), "TracerPid:\t0\n")
	})
}
