//go:build integration

package clients

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// A restored job commits the transactions of its checkpoint, and aborts the later ones. It
// finds those by probing transactional IDs (INCREMENTING) or by listing them (POOLING).
func TestFlinkCountsExactlyOnceFromCheckpoints(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, "testdata/applications/flink/pom.xml", "FlinkCount.java")
	for _, naming := range []string{"INCREMENTING", "POOLING"} {
		t.Run(naming, func(t *testing.T) {
			w := newPipeline(t)
			w.input = apptest.FeedTopic(w.World)
			checkpoints, started := t.TempDir(), false
			w.instances = append(w.instances, apptest.StartJVM(t, "flink", classPath, func() []string {
				args := []string{
					"FlinkCount", clustertest.Servers(w.World), apptest.InputTopic, apptest.OutputTopic,
					strconv.Itoa(apptest.Keys), naming, checkpoints,
				}
				if started {
					number, path := w.latestCheckpoint(checkpoints)
					if number == 0 {
						t.Fatal("the killed job has retained no checkpoint")
					}
					w.logf("restoring checkpoint %d", number)
					args = append(args, path)
				}
				started = true
				return args
			}))
			w.run(apptest.Counted, append(slices.Clip(soakFaults), func(w *pipeline) { killBeforeCommit(w, checkpoints) })...)
		})
	}
}

// killBeforeCommit kills the job after a checkpoint has completed and before its transactions
// are committed. The restored job must commit them with its predecessor's producer IDs and epochs.
func killBeforeCommit(w *pipeline, checkpoints string) {
	job := w.instances[0]
	for range maxExtraKills {
		before, _ := w.latestCheckpoint(checkpoints)
		w.await("the next checkpoint", func() bool {
			number, _ := w.latestCheckpoint(checkpoints)
			return number > before
		})
		job.Kill()
		w.logf("killed %s after a checkpoint, at input %d", job.Name, w.input.Count())
		// A commit that the job has already sent must not count as the restored job's.
		time.Sleep(2 * time.Second)
		lastStable, highWatermarks := w.ends(readCommitted), w.ends(readUncommitted)
		job.Start()
		w.catchUp()
		if slices.ContainsFunc(w.output.All(), func(r apptest.Result) bool {
			return lastStable[r.Partition] <= r.Offset && r.Offset < highWatermarks[r.Partition]
		}) {
			w.logf("the restored job has committed a transaction of the killed one")
			return
		}
	}
	w.T.Fatal("no kill came between a checkpoint and its commit, so the test shows nothing about resumed transactions")
}

// latestCheckpoint returns the newest complete checkpoint of any job in dir. A restored job
// has a directory of its own, and continues its predecessor's numbering. The number is 0 if
// there is none, or if a running job replaces its checkpoint during the search.
func (w *pipeline) latestCheckpoint(dir string) (highest int, latest string) {
	w.T.Helper()
	complete := check.Glob(w.T, filepath.Join(dir, "*", "chk-*", "_metadata"))
	for _, metadata := range complete {
		checkpoint := filepath.Dir(metadata)
		number, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(checkpoint), "chk-"))
		check.NoError(w.T, err)
		if number > highest {
			highest, latest = number, checkpoint
		}
	}
	return highest, latest
}
