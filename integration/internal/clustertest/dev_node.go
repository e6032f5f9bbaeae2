//go:build integration

package clustertest

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// RunWithDevNode runs a script that starts one development node, on a free port, and returns its output.
func RunWithDevNode(t *testing.T, script string) string {
	t.Helper()
	script = `set -u; exec 2>&1; trap 'kill $!; wait' EXIT; klamm() { "$KLAMM" "$@"; }` + "\n" + script
	address := "localhost:" + harness.FreePort(t)
	env := []string{"KLAMM=" + harness.Binary(t), "KLAMM_BOOTSTRAP_SERVER=" + address}
	out, _, err := check.Script(t, t.TempDir(), env, strings.ReplaceAll(script, "klamm server", `"$KLAMM" server --listen `+address))
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return out
}
