//go:build integration

package harness

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// Run runs a klamm command. It returns the command's output, and whether it succeeded.
func Run(t *testing.T, args ...string) (stdout, stderr string, ok bool) {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd := check.Command(t, Binary(t), args...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	return out.String(), errOut.String(), err == nil
}

// MustRun runs a klamm command that must succeed, and returns its standard output.
func MustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, errOut, ok := Run(t, args...)
	if !ok {
		t.Fatalf("klamm %s failed:\n%s%s", strings.Join(args, " "), out, errOut)
	}
	return out
}

// Config returns the path of the node's server.properties.
func (n *Node) Config() string { return filepath.Join(n.dir, "server.properties") }

// Configure replaces lines of a stopped node's server.properties, by their keys.
func (n *Node) Configure(settings ...string) {
	n.t.Helper()
	text := check.ReadFile(n.t, n.Config())
	lines := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(text)), "\n"), func(line string) bool {
		key, _, _ := strings.Cut(line, "=")
		return slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, key+"=") })
	})
	check.WriteFile(n.t, n.Config(), strings.Join(withoutOverridden(append(lines, settings...)), "\n")+"\n")
}

// Wipe replaces a stopped node's disk by an empty one, formatted for its cluster.
func (n *Node) Wipe() { n.wipe() }
