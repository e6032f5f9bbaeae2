//go:build integration

package clients

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/requests"
)

var seedFlag = flag.Uint64("seed", 0, "the seed of the faults; 0 picks one")

// pipeline is an application and the cluster that it writes to.
type pipeline struct {
	*harness.World
	rand   *rand.Rand
	start  time.Time
	output *apptest.Reader

	// The test sets these before it calls run.
	input     *apptest.Feed
	instances []*apptest.JVM
	// healthy fails the test if the application reports a failure without exiting. It may be nil.
	healthy func()

	interrupted int // kills of the application that left aborted records
}

// startCluster starts three nodes, whose directories are formatted with the given options.
func startCluster(t *testing.T, format ...string) *harness.World {
	t.Helper()
	cluster := configureCluster(t)
	for _, n := range cluster.Nodes {
		n.Format(format...)
	}
	return runCluster(t, cluster)
}

func configureCluster(t *testing.T, settings ...string) *harness.Cluster {
	t.Helper()
	return harness.ConfiguredCluster(t, "", 3, append(settings,
		"default.replication.factor=3",
		"min.insync.replicas=2",
		"group.initial.rebalance.delay.ms=0",
		"group.streams.min.heartbeat.interval.ms=500", "group.streams.heartbeat.interval.ms=500",
		"group.streams.min.session.timeout.ms=6000", "group.streams.session.timeout.ms=6000",
		// A restarted broker leads again soon, which also moves the coordinators back.
		"leader.imbalance.check.interval.seconds=5",
	)...)
}

// runCluster starts formatted nodes. The options apply to all clients.
func runCluster(t *testing.T, cluster *harness.Cluster, opts ...kgo.Opt) *harness.World {
	t.Helper()
	cluster.Restart()
	t.Cleanup(func() {
		for _, n := range cluster.Nodes {
			checkLog(t, n)
		}
	})
	w := harness.NewWorld(t, cluster, append(opts, kgo.MetadataMinAge(100*time.Millisecond))...)
	w.Pause = 20 * time.Millisecond
	return w
}

// goCrash matches the first lines of the report of a Go program that has crashed.
var goCrash = regexp.MustCompile(`(?m)^(panic|fatal error): (.*\n){1,30}`)

// checkLog saves a node's log as an artifact, and fails the test if the node has crashed. The
// results would not show that, because a crash looks like one more kill.
func checkLog(t *testing.T, n *harness.Node) {
	t.Helper()
	log, name := n.Log(), "node-"+strings.TrimPrefix(n.Address, "localhost:")
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), name+".log"), []byte(log), 0o644); err != nil {
		t.Error(err)
	}
	if report := goCrash.FindString(log); report != "" {
		t.Errorf("%s has crashed:\n%s", name, report)
	}
}

func newPipeline(t *testing.T, format ...string) *pipeline {
	t.Helper()
	return pipelineOn(startCluster(t, format...))
}

// pipelineOn creates the output topic in a running cluster, and follows it.
func pipelineOn(cluster *harness.World) *pipeline {
	t := cluster.T
	t.Helper()
	seed := *seedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-seed %d", seed)
	w := &pipeline{World: cluster, rand: rand.New(rand.NewPCG(seed, 0)), start: time.Now()}
	w.Create(apptest.OutputTopic, apptest.Partitions)
	w.output = apptest.StartReader(w.World, apptest.OutputTopic)
	return w
}

func (w *pipeline) logf(format string, args ...any) {
	w.T.Helper()
	w.T.Logf("%5.1fs %s", time.Since(w.start).Seconds(), fmt.Sprintf(format, args...))
}

// await is Await that gives up as soon as the application or a client has failed.
func (w *pipeline) await(what string, ok func() bool) {
	w.T.Helper()
	w.Await(what, func() bool {
		for _, instance := range w.instances {
			instance.MustRun()
		}
		if w.healthy != nil {
			w.healthy()
		}
		if w.T.Failed() {
			w.T.FailNow()
		}
		return ok()
	})
}

// awaitResults waits until the first count inputs have committed results.
func (w *pipeline) awaitResults(count int) {
	w.T.Helper()
	defer func() {
		if w.T.Failed() {
			w.logf("the reader is at %+v", w.output.Current())
		}
	}()
	w.await(fmt.Sprintf("the results of %d inputs", count), func() bool { return w.output.Current().FirstMissing >= count })
}

// catchUp waits for the results of all inputs so far, and of the next one in each partition.
func (w *pipeline) catchUp() {
	w.T.Helper()
	w.awaitResults(w.input.Count() + apptest.Partitions)
}

// The isolation levels of ListOffsets.
const readUncommitted, readCommitted int8 = 0, 1

// ends returns the output's high watermarks, or with readCommitted its last stable offsets.
func (w *pipeline) ends(isolation int8) (ends apptest.Offsets) {
	w.T.Helper()
	w.await("the end offsets of the output", func() bool {
		req := requests.ListOffsets(apptest.OutputTopic, requests.Latest, requests.Partitions(apptest.Partitions)...)
		req.IsolationLevel = isolation
		resp, err := req.RequestWith(w.Within(), w.Client)
		if err != nil {
			return false
		}
		answered := 0
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					ends[p.Partition] = p.Offset
					answered++
				}
			}
		}
		return answered == apptest.Partitions
	})
	return ends
}

// verify stops the input and checks the complete output.
func (w *pipeline) verify(check apptest.Check) {
	w.T.Helper()
	w.input.Stop()
	inputs := w.input.Count()
	w.awaitResults(inputs)
	// The late reader depends on what the last leaders have recovered about aborted transactions.
	late := apptest.StartReader(w.World, apptest.OutputTopic)
	for name, r := range map[string]*apptest.Reader{"the reader that followed the output": w.output, "a new reader": late} {
		// No transaction is open once a read_committed reader is at the high watermarks.
		w.await(name+" to reach the high watermarks", func() bool { return r.Current().Position == w.ends(readUncommitted) })
		if err := check(r.All(), inputs); err != nil {
			w.T.Fatalf("%s: %v", name, err)
		}
	}
	w.logf("%d exact results, %d aborted records", inputs, late.Current().Aborted)
}
