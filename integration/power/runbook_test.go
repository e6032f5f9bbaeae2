//go:build integration

package power

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// pointTime matches the time of a recovery point.
var pointTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

// heldPoint matches the row of klamm backup status that names a held point.
var heldPoint = regexp.MustCompile(`held point +(` + pointTime.String() + `)`)

// runbookEntry holds the blocks of commands that have yet to run.
type runbookEntry struct {
	site   *site
	blocks []string
	point  string // replaces the page's example of a recovery point
}

// next runs the next block beside a broker's server.properties, and answers its questions with yes.
// Every command must succeed, and together they must print the parts.
func (e *runbookEntry) next(parts ...string) (stdout string) {
	t := e.site.T
	t.Helper()
	if len(e.blocks) == 0 {
		t.Fatal("the entry has no further block")
	}
	block := pointTime.ReplaceAllString(e.blocks[0], e.point)
	e.blocks = e.blocks[1:]
	const prelude = `exec < <(yes 2>&-); klamm() { timeout 2m "$KLAMM" "$@"; }` + "\n"
	env := []string{"KLAMM=" + harness.Binary(t), "KLAMM_BOOTSTRAP_SERVER=" + clustertest.Servers(e.site.World)}
	stdout, stderr, err := check.Script(t, filepath.Dir(e.site.Node(1).Config()), env, prelude+block)
	t.Logf("\n%s%s%s", block, stdout, stderr)
	check.NoError(t, err)
	check.ContainsWords(t, stdout, parts...)
	return stdout
}

func TestRunbookRecoversFromAPowerLoss(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		// With a shorter interval, the hold would appear in time even if the runbook did not wait for it.
		s := startSite(t, fs, 3, append(tiertest.Settings(t, t.TempDir()), "klamm.backup.interval.ms=5000")...)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		s.Commit("billing", "orders", 200)
		s.klamm("backup wait")
		s.awaitCheckpoint("orders", 200)
		s.writeBack(offsetsTopic)
		s.outage()
		s.mustEndAt("orders", 100)

		s.Await("health to report the loss", func() bool { return len(messages(s.health(), recordsLost)) > 0 })
		text := check.Section(t, checkout.Path(t, "docs/operate/runbook.md"), "After a power loss")
		entry := &runbookEntry{site: s, blocks: check.Blocks(text, "sh")}

		entry.next(s.Bootstrap()...)
		entry.next("orders", "100 to 199")
		status := entry.next()
		held := heldPoint.FindStringSubmatch(status)
		if held == nil {
			t.Fatal("the status names no held recovery point")
		}
		entry.point = held[1]
		var holds []string
		s.Await("health to report a held point", func() bool {
			holds = messages(s.health(), backupHeld)
			return len(holds) > 0
		})
		check.Equal(t, "the held point that health names", pointTime.FindString(holds[0]), entry.point)
		entry.next("restored 1 topic")
		entry.next() // saves the lost records
		entry.next() // and the newer ones
		entry.next() // writes them back
		entry.next("orders-before")
		entry.next()
		entry.next("billing")
		check.Equal(t, "the group's offset", s.Committed("billing"), 100)
		entry.next()
		entry.next("healthy true")
		check.Equal(t, "blocks that were not run", len(entry.blocks), 0)
		txntest.MustHaveCommitted(s.World, "orders", numbers(1, 200)...)
	})
}
