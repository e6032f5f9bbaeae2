//go:build integration

package power

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// If a cut lost nothing, the other tests would show nothing.
func TestCutLosesOnlyUnsyncedData(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1)
		bootID := func() string { return check.Output(t, "", s.machines[0].command("cat", bootIDPath)...) }
		firstBoot := bootID()
		topics := []string{"cached", "written"}
		for _, topic := range topics {
			clustertest.CreateOnAll(s.World, topic, 1)
			s.write(topic, 1, 100)
		}
		s.rest()
		for _, topic := range topics {
			s.write(topic, 101, 200)
		}
		s.writeBack("written")
		s.outage()

		txntest.MustHaveCommitted(s.World, "cached", numbers(1, 100)...)
		txntest.MustHaveCommitted(s.World, "written", numbers(1, 200)...)
		if bootID() == firstBoot {
			t.Errorf("the boot ID is still %s", firstBoot)
		}
	})
}
