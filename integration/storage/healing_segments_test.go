//go:build integration

package storage

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestHealingLostSegmentsReturnBeforeTheReplicaIsInSync(t *testing.T) {
	loseSegments(startWithValues(t, 2, "log.segment.bytes=1048576"), 20)
}

// More is missing than one segment can hold.
func TestHealingLostSegmentsOfTheDefaultSize(t *testing.T) {
	harness.Soak(t)
	w := startWithValues(t, 2)
	w.Patience = 5 * time.Minute
	loseSegments(w, 2400)
}

// loseSegments writes records of 900 kB, and removes the follower's log files as a script would.
func loseSegments(w *harness.World, records int) {
	value := strings.Repeat("x", 900_000)
	client := w.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range records {
		check.NoError(w.T, client.ProduceSync(w.Within(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
	size := func(id int32) (bytes int64) {
		for _, path := range w.Node(id).Segments(topic, 0) {
			if info, err := os.Stat(path); err == nil {
				bytes += info.Size()
			}
		}
		return bytes
	}
	w.Node(2).Stop()
	w.AwaitISR(topic, 1)
	for _, path := range w.Node(2).Segments(topic, 0) {
		check.NoError(w.T, os.Remove(path))
	}
	w.Node(2).Restart()
	w.AwaitISR(topic, 1, 2)
	if size(2) != size(1) {
		w.T.Fatalf("the replica is in the ISR with %d of %d bytes", size(2), size(1))
	}
	if got, want := len(w.Node(2).Segments(topic, 0)), len(w.Node(1).Segments(topic, 0)); got < want {
		w.T.Fatalf("the records of %d segments are in %d", want, got)
	}
	w.Node(2).Stop()
	for _, dir := range w.Node(2).LogDirs() {
		harness.MustRun(w.T, "fsck", dir)
	}
}
