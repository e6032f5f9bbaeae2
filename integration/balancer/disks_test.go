//go:build integration

package balancer

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

// shrinkDisks puts each log directory of a broker on a volume of 64 MiB.
func (w world) shrinkDisks(id int32) {
	w.T.Helper()
	w.Node(id).Stop()
	w.Node(id).MountVolume(64 << 20)
	w.Node(id).Restart()
}

// The broker's own rule would choose the first directory, which is not crowded but too small for the copy.
func TestCopyGoesToTheDirectoryWithRoom(t *testing.T) {
	harness.Soak(t)
	for name, move := range map[string]func(world){
		"repair": func(w world) {
			w.enable(balancerstate.RepairOnly)
			w.Node(3).Kill()
		},
		"command": func(w world) { w.run("partition move orders/0 --to 1,2,4 --yes") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, harness.StartProduction(t, 4))
			w.shrinkDisks(4)
			dirs := w.Node(4).LogDirs()
			check.WriteFile(t, filepath.Join(dirs[0], "filler"), string(make([]byte, 24<<20)))
			w.CreateOn("orders", []int32{1, 2, 3})
			w.fill("orders", 1, 42<<20)
			move(w)
			w.awaitRepair(3)
			check.Equal(t, "cancelled moves", strings.Count(w.run("metadata history orders-0"), "move cancelled"), 0)
			check.Equal(t, "copies in the second directory", len(check.Glob(t, filepath.Join(dirs[1], "orders-0"))), 1)
		})
	}
}

func TestFullDiskIsRelieved(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	t.Run("in sync", func(t *testing.T) { relieveFullDisk(t, 0) })
	t.Run("out of sync", func(t *testing.T) { relieveFullDisk(t, 4<<20) })
}

// relieveFullDisk fills a disk, writes more bytes to one of its partitions, and turns the balancer on.
func relieveFullDisk(t *testing.T, moreBytes int) {
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.shrinkDisks(4)
	w.CreateOn("orders", slices.Repeat([][]int32{{1, 2, 4}}, 2)...)
	w.fill("orders", 2, 16<<20)
	w.Node(4).Fill(2 << 20)
	withdrawn := func() (count int) {
		for _, p := range w.partitions() {
			count += len(p.OfflineReplicas)
		}
		return count
	}
	w.Await("both replicas to withdraw", func() bool { return withdrawn() == 2 })
	w.fill("orders", 1, moreBytes)
	w.enable(balancerstate.RepairOnly, config.BalancerReplaceAfterKey+"=3600000")
	w.Await("one replica to move, and the other to be electable", func() bool { return w.replicasOn(4) == 1 && withdrawn() == 0 })
	w.awaitOutput("balancer status", "No replica needs to move.")
}
