//go:build integration

package harness

import (
	"os/exec"
	"testing"
)

// Migrate runs klamm storage migrate node on stopped nodes at the same time, and starts klamm on each
// as soon as its command has succeeded. It returns once all of them serve.
func Migrate(t *testing.T, nodes ...*Node) {
	t.Helper()
	MigrateWith(t, func(command func() *exec.Cmd) ([]byte, error) { return command().CombinedOutput() }, nodes...)
}

// MigrateWith is Migrate with a function that runs one node's command, on a goroutine of its own.
func MigrateWith(t *testing.T, run func(command func() *exec.Cmd) ([]byte, error), nodes ...*Node) {
	t.Helper()
	type outcome struct {
		node   *Node
		output []byte
		err    error
	}
	binary, outcomes := Binary(t), make(chan outcome, len(nodes)) // no sender waits
	for _, n := range nodes {
		go func() {
			output, err := run(func() *exec.Cmd {
				return exec.CommandContext(t.Context(), binary, "migrate", "node", n.Config(), "--timeout", startTimeout.String())
			})
			outcomes <- outcome{n, output, err}
		}()
	}
	for range nodes {
		o := <-outcomes
		t.Logf("migrate node:\n%s", o.output)
		if o.err != nil {
			t.Fatal(o.err)
		}
		o.node.Become(Klamm)
		o.node.Launch()
	}
	for _, n := range nodes {
		n.Await()
	}
}

// Revert runs klamm storage migrate revert on a stopped node.
func (n *Node) Revert() {
	n.t.Helper()
	MustRun(n.t, "migrate", "revert", n.Config())
}

// StopVoters stops a whole quorum as docs/operate/migration.md says: a majority cleanly, and the rest,
// whose controlled shutdown would wait for a controller, with SIGKILL.
func StopVoters(voters ...*Node) {
	for i, n := range voters {
		n.t.Helper()
		if i <= len(voters)/2 {
			n.Stop()
		} else {
			n.Kill()
		}
	}
}
