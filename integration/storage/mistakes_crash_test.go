//go:build integration

package storage

import (
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// SIGQUIT takes the runtime's path of a fatal error. A service manager does not restart a node
// after exit code 2, which stands for a wrong configuration.
func TestFatalErrorEndsWithSIGABRT(t *testing.T) {
	t.Parallel()
	n := harness.New(t)
	cmd := check.Command(t, "sh", "-c", `ulimit -c 0; exec "$@"`, "sh", harness.Binary(t), "server", n.Config())
	check.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	n.World().Await("the node to serve", func() bool { return rawconn.Accepts(n.Address) })
	check.NoError(t, cmd.Process.Signal(syscall.SIGQUIT))
	err := cmd.Wait()
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT {
		t.Errorf("the node ended with %v, want SIGABRT", err)
	}
}
