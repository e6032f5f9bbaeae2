//go:build integration

package upgrade

import (
	"os/exec"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// make compat runs the same script, but in the gate only for the first and the last release.
func TestGoAPIIsCompatibleWithEveryRelease(t *testing.T) {
	harness.Soak(t)
	if out, err := exec.CommandContext(t.Context(), checkout.Path(t, "scripts", "apidiff")).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
