//go:build integration

package aged

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// Settings make a node take its resume points at once. They turn the scrub off, whose reads would
// make a count of bytes depend on time.
var Settings = []string{
	"log.flush.offset.checkpoint.interval.ms=100",
	"replica.high.watermark.checkpoint.interval.ms=100",
	"klamm.scrub.bytes.per.second=0",
}

// MustGenerate generates a log with the default segment size, which is removed with the test.
func MustGenerate(t *testing.T, contents ...Content) *Log {
	t.Helper()
	log, err := Generate(t.TempDir(), DefaultSegmentBytes, contents...)
	check.NoError(t, err)
	return log
}

// AwaitResumePoints waits until both checkpoints of a node have reached an offset in all its
// replicas of a topic. After a timeout the test fails but continues, so that it reports the cost.
func AwaitResumePoints(t *testing.T, n *harness.Node, topic string, offset int64) {
	t.Helper()
	partitions, err := replicas(n.Data(), topic)
	check.NoError(t, err)
	reached := func() bool {
		for _, name := range []string{recoveryPoints, highWatermarks} {
			offsets, err := readOffsets(n.Data(name))
			check.NoError(t, err)
			for _, tp := range partitions {
				if offsets[tp] < offset {
					return false
				}
			}
		}
		return true
	}
	if !check.Poll(t, time.Minute, 20*time.Millisecond, reached) {
		t.Errorf("the checkpoints of %s have not reached offset %d", topic, offset)
	}
}

// ExpireMetadata runs a stopped cluster with a short retention until each node has deleted the first
// segment of its metadata log. It then stops the nodes, and restores their configuration.
func ExpireMetadata(w *harness.World) {
	w.T.Helper()
	for _, n := range w.All() {
		defer check.WriteFile(w.T, n.Config(), check.ReadFile(w.T, n.Config()))
		n.Configure("metadata.log.segment.ms=200", "metadata.max.retention.ms=200", "metadata.log.max.snapshot.interval.ms=200")
	}
	w.Restart()
	for _, n := range w.All() {
		w.Await("the start of the metadata log to expire", func() bool {
			_, err := os.Stat(n.Data(protocol.MetadataTopic+"-0", segment.FileName(0, segment.LogSuffix)))
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	for _, n := range slices.Backward(w.All()) { // the brokers need the controllers to shut down
		n.Stop()
	}
}
