//go:build integration

package operations

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// TestTimelinePicture takes the picture of the README:
//
//	KLAMM_SCREENSHOTS=$PWD/docs/reference go test -tags integration ./integration/operations -run TestTimelinePicture
func TestTimelinePicture(t *testing.T) {
	dir := os.Getenv("KLAMM_SCREENSHOTS")
	if dir == "" {
		t.Skip("KLAMM_SCREENSHOTS names no directory")
	}
	c := harness.StartCluster(t, 3)
	w := harness.NewWorld(t, c)
	// The active controller stays, so that it sees the process end.
	victim := c.Others(w.Controller())[1]
	others := c.Others(victim)
	w.CreateOn("payments", others)
	w.CreateOn("invoices", others)
	w.CreateOn("orders", []int32{victim, others[0], others[1]})
	w.Produce("orders", "first")
	s := startConsole(w)

	c.Node(victim).Kill()
	w.AwaitISR("orders", others...)
	c.Node(victim).Restart()
	w.AwaitISR("orders", 1, 2, 3)

	b := s.browse()
	b.resize(1200, 650)
	check.Contains(t, b.open(s.URL+"/timeline?q=orders"), "process gone")
	// screenshot would take the whole page.
	var shot struct{ Data []byte }
	b.call("Page.captureScreenshot", params{}, &shot)
	check.NoError(t, os.WriteFile(filepath.Join(dir, "timeline.png"), shot.Data, 0o644))
}
