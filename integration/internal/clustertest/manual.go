//go:build integration

package clustertest

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// RunManual runs the sh blocks of a page in docs as one script, on a free port, and returns its output.
func RunManual(t *testing.T, name string) string {
	t.Helper()
	page := check.ReadFile(t, checkout.Path(t, "docs", name))
	script := `set -u; exec 2>&1; trap 'kill $!; wait' EXIT; klamm() { "$KLAMM" "$@"; }` + "\n" + strings.Join(check.Blocks(string(page), "sh"), "")
	address := "localhost:" + harness.FreePort(t)
	env := []string{"KLAMM=" + harness.Binary(t), "KLAMM_BOOTSTRAP_SERVER=" + address}
	out, _, err := check.Script(t, t.TempDir(), env, strings.ReplaceAll(script, "klamm server", `"$KLAMM" server --listen `+address))
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return out
}
