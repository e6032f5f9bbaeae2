// Package checkout finds klamm's sources for tests that run its scripts or read its files.
package checkout

import (
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// The go command knows the directory. The test binary does not, because it is built with -trimpath.
var root = sync.OnceValues(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/klamm/klamm").Output)

// Path joins elements to the module's directory.
func Path(t testing.TB, elements ...string) string {
	t.Helper()
	dir, err := root()
	if err != nil {
		t.Fatalf("find klamm's sources with go list: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), filepath.Join(elements...))
}
