//go:build integration

package replication

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// Without a controlled shutdown, the controller usually still holds the session of the earlier process, and
// refuses the first registration. The harness fails the test if the broker logs a warning.
func TestQuickRestartOfTheOnlyBrokerCausesNoWarning(t *testing.T) {
	t.Parallel()
	klamm := []harness.Kind{harness.Klamm}
	w := harness.NewWorld(t, harness.StartSplit(t, klamm, klamm, "controlled.shutdown.enable=false"))
	w.CreateOn("t", []int32{1})
	w.Produce("t", "before")
	w.Node(1).Stop()
	w.Node(1).Restart()
	w.MustHave("t", []string{"before"})
}
