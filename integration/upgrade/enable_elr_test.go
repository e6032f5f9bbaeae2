//go:build integration

package upgrade

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestEnablingELRSaysThatItLowersTheMinimum(t *testing.T) {
	t.Parallel()
	harness.NotInProduction(t, "a node that the test formats")
	n := harness.Configured(t, harness.Klamm)
	n.Format("--feature", "eligible.leader.replicas.version=0")
	n.Restart()
	klamm := func(args ...string) string {
		t.Helper()
		stdout, stderr, ok := harness.Run(t, append(args, "-b", n.Address)...)
		if !ok {
			t.Fatal(stdout, stderr)
		}
		return stderr
	}
	preview := []string{"feature", "upgrade", "eligible.leader.replicas.version=1", "--dry-run"}
	klamm("config", "set", "brokers/1", "min.insync.replicas=2")
	check.Contains(t, klamm(preview...), "min.insync.replicas is 2 on node [1]", "lowers it to 1", "klamm config set brokers min.insync.replicas=2")
	klamm("config", "set", "brokers", "min.insync.replicas=2")
	check.Equal(t, "the warnings after that advice", klamm(preview...), "")
}
