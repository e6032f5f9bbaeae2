//go:build integration

package harness

import (
	"os"
	"testing"
)

// Soaking reports whether this is the long run, `make soak`.
func Soaking() bool { return os.Getenv("KLAMM_SOAK") != "" }

// Soak skips a long test outside `make soak`.
func Soak(t *testing.T) {
	t.Helper()
	if !Soaking() {
		t.Skip("long test: run make soak, or set KLAMM_SOAK=1")
	}
}
