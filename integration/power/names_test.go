//go:build integration

package power

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

func TestTopicThatDiffersInCaseLosesNothing(t *testing.T) {
	onFileSystems(t, []loopdisk.FileSystem{loopdisk.ExFAT}, func(t *testing.T, fs loopdisk.FileSystem) {
		nodelog.Expect(t, "cannot hold Orders-0")
		s := startSite(t, fs, 1)
		// Each record rolls a segment, and so goes to whichever directory has the path.
		s.klamm("topic create orders --config segment.ms=1")
		s.write("orders", 1, 1)
		s.klamm("topic create Orders")
		for last := 2; last <= 3; last++ {
			s.Await("health names the conflict", func() bool {
				return strings.Contains(fmt.Sprint(s.health().Problems), "cannot hold Orders-0 beside orders-0")
			})
			s.write("orders", last, last)
			s.machines[0].Stop()
			s.Restart()
		}
		s.klamm("topic delete Orders --yes")
		s.awaitHealthy()
		s.MustHave("orders", numbers(1, 3))
		check.Equal(t, "the directories beside the log", len(check.Glob(t, s.machines[0].Data("[Oo]rders-0.*"))), 0)
	})
}
