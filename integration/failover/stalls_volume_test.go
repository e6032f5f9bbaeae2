//go:build integration

package failover

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// stallVolume blocks the writes to all files of the victim, and appends to its partition.
func (w *victimCluster) stallVolume() (release func()) {
	w.T.Helper()
	release = w.HangWrites(w.victim, slices.Concat(check.Glob(w.T, w.victim.Data("*")), check.Glob(w.T, w.victim.Data("*", "*")))...)
	w.Client.Produce(w.Within(), &kgo.Record{Topic: "t", Value: []byte("during")}, nil)
	return release
}

// awaitHangInMetrics waits until a scrape of the victim reports its disk.
func (w *victimCluster) awaitHangInMetrics() {
	w.T.Helper()
	w.Await("disk_hanging in the metrics", func() bool {
		series, _ := w.victim.Metrics()
		return series[`klamm_problems{kind="disk_hanging",severity="error"}`] == 1
	})
}

// The first scrape begins before the broker has noticed the hang.
func TestMetricsReportAHangingDisk(t *testing.T) {
	t.Parallel()
	w := newVictimCluster(t, harness.StartCluster(t, 1, harness.WithMetrics, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500"))
	w.leadByVictim("t", 1)
	release := w.HangWrites(w.victim, slices.Concat(w.victim.Segments("t", 0), w.victim.Segments("__cluster_metadata", 0))...)
	w.Client.Produce(w.Within(), &kgo.Record{Topic: "t", Value: []byte("during")}, nil)
	w.awaitHangInMetrics()
	release()
	w.Await("all metrics to be back", func() bool {
		series, _ := w.victim.Metrics()
		return series["klamm_metrics_blocked_collectors"] == 0 && series[`kafka_log_log_logendoffset{partition="0",topic="t"}`] == 2
	})
}

// The broker asks the controller to resign while Raft's own write hangs.
func TestNodeWithAStalledVolumeHandsOverAndKeepsRunning(t *testing.T) {
	for name, tt := range map[string]struct{ controller, onlyRaft bool }{
		"active controller": {true, false}, "other voter": {false, false}, "only the Raft store": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Soak(t)
			t.Parallel()
			w := withVictim(t, harness.StartCluster(t, 3, minISR, harness.WithMetrics), tt.controller)
			var release func()
			if tt.onlyRaft {
				release = w.HangWrites(w.victim, check.Glob(t, w.victim.Data("*", "raft.db"))...)
				w.Client.Produce(w.Within(), &kgo.Record{Topic: "t", Value: []byte("during")}, nil)
				w.CreateAt(w.others[0], "first", 1) // Raft writes only if the metadata changes.
			} else {
				release = w.stallVolume()
			}
			w.awaitHangInMetrics()
			w.Await("another leader", func() bool { return slices.Contains(w.others, w.partition("t").Leader) })
			w.Await("the report of Raft's write", func() bool { return strings.Contains(w.victim.Log(), "hangs. Check the disk of metadata.log.dir") })
			w.CreateAt(w.others[0], "without", 1)
			release()
			w.mustRecover("during")
		})
	}
}
