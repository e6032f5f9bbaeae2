//go:build integration

package nemesis

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/strace"
)

// brokerFault is a kind of fault that takes one broker's replicas away, until it ends.
type brokerFault struct {
	name       string
	begin, end func(w *world, id int32)
	// isVolatile says that the broker must run the binary whose files lose what was not synced.
	isVolatile bool
}

var brokerFaults = []brokerFault{
	{name: "kill", begin: func(w *world, id int32) { w.kill(id) }, end: (*world).startAsUsual},
	{name: "power-loss", begin: func(w *world, id int32) { w.cutPower(id) }, end: (*world).startAsUsual, isVolatile: true},
	{name: "freeze", begin: (*world).freeze, end: (*world).thaw},
	{name: "isolation", begin: (*world).isolate, end: (*world).reconnect},
	{name: "failed-directory", begin: (*world).failDirectory, end: func(w *world, id int32) { w.stop(id); w.start(id) }},
	{name: "lost-disks", begin: (*world).loseDisks, end: (*world).startAsUsual},
}

// pairDirs are the log directories. The metadata log has its own, so that a broker outlasts the failure of either.
var pairDirs = []string{"data2", "data3"}

const firstBalancerPair = 60

// Each scenario has one first fault, and plays it with every second fault in turn.
func init() {
	for i, first := range brokerFaults {
		register(scenario{
			number: firstBalancerPair + i, name: "balancer-after-" + first.name, brokers: 5, buildsVolatile: true, then: expectAutomaticMoves,
			does: "the balancer repairs a broker after the fault " + first.name + ", and each kind of fault strikes another broker during those moves",
			settings: []string{
				"metadata.log.dir=$NODE/data", fmt.Sprintf("log.dirs=$NODE/%s,$NODE/%s", pairDirs[0], pairDirs[1]),
				"replication.quota.window.num=2",
			},
			run: func(w *world) {
				w.startBalancer()
				hits := 0
				for _, j := range w.rand.Perm(len(brokerFaults)) {
					if w.playPair(first, brokerFaults[j]) {
						hits++
					}
				}
				// A repair that has little to copy can end before the test sees it.
				if w.T.Logf("%d of %d second faults struck a replica of a moving partition", hits, len(brokerFaults)); hits < len(brokerFaults)/2 {
					w.T.Error("too few of them did")
				}
				w.endBalancer()
			},
		})
	}
}

// playPair lets the second fault strike while the balancer repairs the first. Its victim shares a partition with
// the first, and is usually the target of another move. Every partition keeps an intact replica in sync.
func (w *world) playPair(first, second brokerFault) (hitsMove bool) {
	w.T.Helper()
	// The restarts below must not cost the victims their replicas.
	w.configureBalancer(config.BalancerReplaceAfterKey + "=600000")
	w.awaitThreeInSync("the earlier moves")
	replicas, order := w.agreedReplicas(w.anyPartition()), w.rand.Perm(3)
	victims, faults := []int32{replicas[order[0]], replicas[order[1]]}, []brokerFault{first, second}
	w.fault("the pair %s of %d and %s of %d", first.name, victims[0], second.name, victims[1])
	for i, id := range victims {
		if faults[i].isVolatile {
			w.stop(id)
			w.Node(id).Use(w.volatile)
			w.start(id)
			w.awaitThreeInSync("the restart")
		}
	}
	w.goesOn()

	// At the usual rate, the moves would end within milliseconds.
	w.configureBalancer(config.BalancerRateKey+"=1024", fmt.Sprint(config.BalancerReplaceAfterKey, "=", replaceAfter.Milliseconds()))
	first.begin(w, victims[0])
	var moving []kmsg.MetadataResponseTopicPartition
	w.Await("a repair to be copying, or all to have ended", func() bool {
		left := slices.DeleteFunc(w.partitionsAt(w.witness()), func(p kmsg.MetadataResponseTopicPartition) bool {
			return !slices.Contains(p.Replicas, victims[0])
		})
		moving = slices.DeleteFunc(left, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) == 3 || !slices.Contains(p.OfflineReplicas, victims[0])
		})
		return len(moving) > 0 || len(left) == 0
	})
	for _, p := range moving {
		if slices.Contains(p.Replicas, victims[1]) {
			w.T.Logf("partition %d has the replicas %v, with %v in sync", p.Partition, p.Replicas, p.ISR)
			hitsMove = true
		}
	}
	second.begin(w, victims[1])
	w.configureBalancer(config.BalancerRateKey + "=50000000")

	// Some pairs end before the controller knows of the second fault, and others after its delay.
	w.rest(time.Duration(w.rand.Int64N(int64(2 * (session + replaceAfter)))))
	for _, i := range w.rand.Perm(2) {
		faults[i].end(w, victims[i])
		w.rest(time.Duration(w.rand.Int64N(int64(replaceAfter))))
	}
	w.goesOn()
	return hitsMove
}

// agreedReplicas returns a partition's three replicas once all brokers name the same. One that has just
// returned may not know yet that it was replaced.
func (w *world) agreedReplicas(partition int32) (replicas []int32) {
	w.T.Helper()
	name := fmt.Sprint(topic, "-", partition)
	w.Await("the brokers to agree on the replicas", func() bool {
		replicas = w.allPartitions(w.witness())[name].Replicas
		return len(replicas) == 3 && !slices.ContainsFunc(w.witnesses(), func(id int32) bool {
			return !slices.Equal(w.allPartitions(id)[name].Replicas, replicas)
		})
	})
	return replicas
}

// startAsUsual starts a broker with the binary under test.
func (w *world) startAsUsual(id int32) {
	w.T.Helper()
	w.Node(id).Use(harness.Binary(w.T))
	w.start(id)
}

func (w *world) isolate(id int32) {
	w.T.Helper()
	w.fault("isolate %d", id)
	w.net.Isolate(id)
	w.isolated[id] = true
}

// reconnect ends the isolation of all brokers.
func (w *world) reconnect(int32) {
	w.T.Helper()
	w.mend()
	clear(w.isolated)
}

// failDirectory fails a write to a log directory in which a broker has an in-sync replica of the topic.
func (w *world) failDirectory(id int32) {
	w.T.Helper()
	var files []string
	w.Await(fmt.Sprint("a replica in sync on broker ", id), func() bool {
		for _, p := range w.partitionsAt(w.witness()) {
			if slices.Contains(p.ISR, id) && len(p.ISR) > 1 {
				files = w.Node(id).Segments(topic, p.Partition)
			}
		}
		return len(files) > 0
	})
	dir := filepath.Dir(filepath.Dir(files[0]))
	w.fault("a write fails in %s of %d", filepath.Base(dir), id)
	fault := strace.Fault{Calls: "pwrite64", Effect: "error=EIO", Paths: check.Glob(w.T, filepath.Join(dir, topic+"-*", "*.log"))}
	trace, stop := strace.Inject(w.T, harness.Need(w.T, "strace", "apt-get install strace"), w.pidOf(id), fault)
	defer stop()
	w.Await("a write to fail", func() bool { return strings.Contains(trace(), "EIO") })
}

// pidOf finds the process of a running node by its configuration file.
func (w *world) pidOf(id int32) int {
	w.T.Helper()
	for _, path := range check.Glob(w.T, "/proc/[0-9]*/cmdline") {
		command, _ := os.ReadFile(path) // the process may have ended
		if strings.Contains(string(command), w.Node(id).Config()) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			check.NoError(w.T, err)
			return pid
		}
	}
	w.T.Fatalf("node %d has no process", id)
	return 0
}

func (w *world) loseDisks(id int32) {
	w.T.Helper()
	w.kill(id)
	for _, dir := range pairDirs {
		check.NoError(w.T, os.RemoveAll(filepath.Join(filepath.Dir(w.Node(id).Data()), dir)))
	}
	w.wipe(id)
}
