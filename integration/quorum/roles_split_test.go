//go:build integration

package quorum

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

var three = []harness.Kind{"", "", ""}

// metadataLog is the first segment of a node's metadata log.
func metadataLog(t *testing.T, n *harness.Node) []byte {
	t.Helper()
	return check.ReadFile(t, n.Data("__cluster_metadata-0", firstSegment))
}

// In a cluster of three controllers and three brokers, the active controller and a broker are
// killed. The brokers' metadata logs must equal the controllers'.
func TestSplit(t *testing.T) {
	t.Parallel()
	w := startSplit(t, three, three)
	w.CreateOn("t", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	produceToEach(w, "t", 3, 100)
	consumeInGroup(w, "t", "g", 300)

	w.Await("three observers", func() bool { _, ends := observerEnds(w); return len(ends) == 3 })
	w.Await("three registered controllers", func() bool { return countRegistered(w) == 3 })
	active, _ := observerEnds(w)
	w.Controllers[active-101].Kill()
	w.CreateOn("after", []int32{1, 2, 3})
	w.AwaitISR("after", 1, 2, 3)
	produceToEach(w, "after", 1, 100)
	w.Controllers[active-101].Restart()

	w.Node(2).Kill()
	w.AwaitISR("after", 1, 3)
	produceToEach(w, "after", 1, 100)
	w.Node(2).Restart()
	w.AwaitISR("after", 1, 2, 3)
	consumeInGroup(w, "after", "g2", 200)
	w.Await("three registered controllers again", func() bool { return countRegistered(w) == 3 })

	for _, n := range w.Nodes {
		n.Stop()
	}
	for _, n := range w.Controllers {
		n.Stop()
	}
	longest := metadataLog(t, w.Controllers[0])
	for _, n := range append(w.Controllers[1:], w.Nodes...) {
		log := metadataLog(t, n)
		if len(log) > len(longest) {
			log, longest = longest, log
		}
		if !bytes.HasPrefix(longest, log) {
			t.Error("two nodes have different metadata logs")
		}
	}
}

// A broker whose metadata is gone gets a snapshot first.
func TestBrokerFetchesASnapshot(t *testing.T) {
	t.Parallel()
	w := startSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm}, "metadata.log.max.record.bytes.between.snapshots=2000")
	for _, topic := range []string{"a", "b", "c"} {
		w.CreateOn(topic, []int32{1, 2}, []int32{2, 1}, []int32{1, 2}, []int32{2, 1})
		w.AwaitISR(topic, 1, 2)
	}
	w.Await("a snapshot", func() bool {
		found, err := filepath.Glob(filepath.Join(w.Controllers[0].Data(), "__cluster_metadata-0", "*[1-9]-*.checkpoint"))
		return err == nil && len(found) > 0
	})
	w.Node(2).Stop()
	check.NoError(t, os.RemoveAll(filepath.Join(w.Node(2).Data(), "__cluster_metadata-0")))
	w.Node(2).Restart()
	w.AwaitISR("c", 2, 1)
	produceToEach(w, "c", 4, 10)
	if !strings.Contains(w.Node(2).Log(), "metadata replaced by a snapshot") {
		t.Error("the broker did without a snapshot")
	}
}
