//go:build integration

package upgrade

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The first release skipped a corrupt batch of __consumer_offsets. This build refuses to
// load the partition until the operator discards the batch, as that release's upgrade step says.
func TestReleaseCorruptOffsetsBatchCanBeRemoved(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm, "offsets.topic.num.partitions=1")
	n.Use(harness.Released(t))
	n.Format()
	n.Restart()
	w := n.World()
	w.CreateOn("t", []int32{1})
	const groups = 100
	for i := range int64(groups) {
		w.Commit(fmt.Sprint(i), "t", i)
	}
	n.Stop()

	segment := n.Data(protocol.OffsetsTopic+"-0", "00000000000000000000")
	content := check.ReadFile(t, segment+".log")
	_, rest, err := batch.Next(content)
	check.NoError(t, err)
	second, _, err := batch.Next(rest)
	check.NoError(t, err)
	second[len(second)-3] ^= 1
	check.WriteFile(t, segment+".log", content)
	n.Use(harness.Binary(t))
	n.Restart()
	w.Logged(n, "cannot repair a damaged replica")
	check.WriteFile(t, n.Data(protocol.OffsetsTopic+"-0", "klamm.discard-damage"), "")
	for group, want := range map[string]int64{"0": 0, "1": -1, "2": 2, "99": 99} {
		if got := w.Committed(group); got != want {
			t.Errorf("group %s has offset %d, want %d", group, got, want)
		}
	}
}
