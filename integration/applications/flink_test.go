//go:build integration

package applications

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// A restored job commits the transactions of its checkpoint, and aborts the later ones. It
// finds those by probing transactional IDs (INCREMENTING) or by listing them (POOLING).
func TestFlinkCountsExactlyOnceFromCheckpoints(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/flink/pom.xml", "FlinkCount.java")
	for _, naming := range []string{"INCREMENTING", "POOLING"} {
		t.Run(naming, func(t *testing.T) {
			w := newWorld(t)
			w.input = feedTopic(w.World)
			checkpoints, started := t.TempDir(), false
			w.instances = append(w.instances, startJVM(t, "flink", classPath, func() []string {
				args := []string{"FlinkCount", bootstrap(w.World), inputTopic, outputTopic, strconv.Itoa(keys), naming, checkpoints}
				if started {
					args = append(args, w.latestCheckpoint(checkpoints))
				}
				started = true
				return args
			}))
			w.run(counted, soakFaults...)
		})
	}
}

// latestCheckpoint returns the newest complete checkpoint of any job in dir. A restored job
// has a directory of its own, and continues its predecessor's numbering.
func (w *world) latestCheckpoint(dir string) (latest string) {
	w.T.Helper()
	complete, err := filepath.Glob(filepath.Join(dir, "*", "chk-*", "_metadata"))
	if err != nil || len(complete) == 0 {
		w.T.Fatalf("%s has no complete checkpoint (%v)", dir, err)
	}
	highest := 0
	for _, metadata := range complete {
		checkpoint := filepath.Dir(metadata)
		number, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(checkpoint), "chk-"))
		if err != nil {
			w.T.Fatal(err)
		}
		if number > highest {
			highest, latest = number, checkpoint
		}
	}
	w.logf("restoring checkpoint %d", highest)
	return latest
}
