//go:build integration

package replication

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

// moveOnlyReplica moves a partition with records from broker 1 to broker 2, which prepare
// may give another implementation.
func moveOnlyReplica(t *testing.T, prepare func(*harness.Node)) *harness.World {
	t.Parallel()
	harness.NotInProduction(t, "nodes of other releases")
	w := harness.NewWorld(t, harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm}))
	if prepare != nil {
		w.Node(2).Stop()
		prepare(w.Node(2))
		w.Node(2).Restart()
	}
	w.CreateOn("t", []int32{1})
	w.Produce("t", "a", "b")
	w.Move("t", []int32{2})
	w.Await("the move to complete", func() bool { return slices.Equal(w.Partitions("t")[0].Replicas, []int32{2}) })
	return w
}

// awaitOldLog waits until broker 1 has given up its log, and checks whether it has kept a stray.
func awaitOldLog(w *harness.World, wantStrays int) {
	w.T.Helper()
	w.Await("the old log to be renamed", func() bool {
		_, err := os.Stat(filepath.Join(w.Node(1).Data(), "t-0"))
		return os.IsNotExist(err)
	})
	if found := strays(w.T, w.Node(1).Data()); len(found) != wantStrays {
		w.T.Errorf("broker 1 has the strays %+v, want %d", found, wantStrays)
	}
}

func TestMovedLogIsDeletedOnlyWithEvidenceOfADurableCopy(t *testing.T) {
	t.Parallel()
	release := func(t *testing.T) func(*harness.Node) {
		return func(n *harness.Node) { n.Use(harness.Release(t, "cd980a53")) }
	}
	t.Run("the added replica syncs", func(t *testing.T) {
		awaitOldLog(moveOnlyReplica(t, nil), 0)
	})
	t.Run("an earlier release crashes", func(t *testing.T) {
		w := moveOnlyReplica(t, release(t))
		w.Logged(w.Node(1), `"deleted":1`)
		w.Node(2).Kill()
		w.Node(2).Restart()
		awaitOldLog(w, 1)
	})
	t.Run("Kafka outlasts the writeback", func(t *testing.T) {
		harness.Soak(t)
		w := moveOnlyReplica(t, func(n *harness.Node) { n.Become(harness.Kafka) })
		w.Patience = 3 * time.Minute
		awaitOldLog(w, 0)
	})
}
