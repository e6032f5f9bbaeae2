//go:build integration

package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// The scrubber mixes direct and cached reads of a segment that grows. Unlike tmpfs, ext4 refuses a direct
// read that is not aligned.
func TestScrubFindsDamageInAGrowingSegmentOnExt4(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	// At this rate, the scrubber pauses before each read for long enough that the segment grows.
	n := harness.Configured(t, harness.Klamm, eagerScrub, "klamm.scrub.bytes.per.second=500000", harness.WithMetrics)
	clustertest.MountDisk(t, n, loopdisk.Ext4, t.TempDir())
	n.Format()
	n.Restart()
	w := withValues(t, &harness.Cluster{Nodes: []*harness.Node{n}})
	load := clustertest.StartLoad(w, topic, clustertest.LoadConfig{Sync: true, Pause: time.Millisecond})
	load.AwaitMore(10)

	damage(w, 1, values[2])
	awaitMetric(w, 1, damaged, 1)
	if strings.Contains(n.Log(), "cannot scrub") {
		t.Error("a read of the scrubber has failed")
	}
}
