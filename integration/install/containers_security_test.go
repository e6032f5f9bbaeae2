//go:build integration

package install

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// The test is not parallel, because the other pages use the same ports.
func TestSecurityManualRunsInOrder(t *testing.T) {
	harness.Soak(t)
	harness.Need(t, "openssl", "apt-get install openssl")
	runCommands(t, "PATH=$PWD/bin:$PATH\n"+commandsOf(t, "docs/security.md"), map[string]int{"hello": 1, "kept": 1})
}
