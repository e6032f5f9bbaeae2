//go:build integration

package harness

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/freeport"
)

// FreePort reserves a port.
func FreePort(t *testing.T) string {
	t.Helper()
	return freeport.Several(t, 1)[0]
}
