//go:build integration

package install

import (
	"regexp"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// The test is not parallel, because the other pages use the same ports.
func TestSecurityManualRunsInOrder(t *testing.T) {
	harness.Soak(t)
	harness.Need(t, "openssl", "apt-get install openssl")
	// The page tells its reader to copy this function.
	restart := regexp.MustCompile(`(?s)\nrestart_node\(\) \{\n.*?\n\}\n`).FindString(commandsOf(t, "docs/reference/quorum.md"))
	if restart == "" {
		t.Fatal("docs/reference/quorum.md does not define restart_node")
	}
	runCommands(t, "PATH=$PWD/bin:$PATH"+restart+commandsOf(t, "docs/operate/security.md"),
		map[string]int{"hello": 1, "kept": 1, "restarted node 1": 3, "restarted node 2": 3, "restarted node 3": 3})
}
