//go:build integration

package clients

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// A fault kills processes, and starts them again before it returns.
type fault func(w *pipeline)

// soakFaults are the faults of the long tests.
var soakFaults = []fault{
	killApplication, killApplication, killApplicationAndCoordinator,
	killCoordinator, killCoordinator, killOutputLeader, killController, killAllBrokers,
}

// maxExtraKills bounds the kills that a test repeats until one has interrupted a transaction.
// A kill misses if a commit overtakes it, or if the open transaction is another instance's.
const maxExtraKills = 10

// run injects the faults in random order, lets the application catch up after each, and
// checks the output.
func (w *pipeline) run(check apptest.Check, faults ...fault) {
	w.T.Helper()
	faults = slices.Clone(faults)
	w.rand.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	w.catchUp()
	for _, inject := range faults {
		inject(w)
		w.catchUp()
	}
	for extra := 0; w.interrupted == 0; extra++ {
		if extra == maxExtraKills {
			w.T.Fatal("no kill of the application has left aborted records, so the test shows nothing")
		}
		killApplication(w)
	}
	w.verify(check)
}

// sleepUpTo sleeps for a random time below limit.
func (w *pipeline) sleepUpTo(limit time.Duration) {
	time.Sleep(time.Duration(w.rand.Int64N(int64(limit))))
}

// awaitKillMoment sleeps for a random time, and then waits until a transaction with
// records is open in the output.
func (w *pipeline) awaitKillMoment() {
	w.T.Helper()
	w.sleepUpTo(time.Second)
	w.await("an open transaction in the output", func() bool {
		highWatermarks := w.ends(readUncommitted)
		// Both offsets only grow, so reading the last stable offset second cannot invent a gap.
		for partition, lastStable := range w.ends(readCommitted) {
			if lastStable < highWatermarks[partition] {
				return true
			}
		}
		return false
	})
}

// coordinator returns a broker that coordinates an open transaction.
func (w *pipeline) coordinator() (id int32) {
	w.T.Helper()
	order := w.rand.Perm(len(w.Nodes))
	w.await("a coordinator with an open transaction", func() bool {
		return slices.ContainsFunc(order, func(i int) bool {
			id = int32(i + 1)
			req := kmsg.NewPtrListTransactionsRequest()
			req.StateFilters = []string{"Ongoing"}
			resp, err := req.RequestWith(w.Within(), w.Client.Broker(int(id)))
			return err == nil && len(resp.TransactionStates) > 0
		})
	})
	return id
}

// killInstance kills a random instance of the application, and returns it.
func (w *pipeline) killInstance() *apptest.JVM {
	w.T.Helper()
	instance := w.instances[w.rand.IntN(len(w.instances))]
	w.awaitKillMoment()
	instance.Kill()
	w.logf("killed %s at input %d", instance.Name, w.input.Count())
	return instance
}

// killBroker kills a broker of a cluster. It restarts the broker either at once or after
// the application has caught up without it.
func (w *pipeline) killBroker(cluster *harness.World, id int32, role string) {
	w.T.Helper()
	w.awaitKillMoment()
	cluster.Node(id).Kill()
	w.logf("killed broker %d, %s, at input %d", id, role, w.input.Count())
	if w.rand.IntN(2) == 0 {
		w.catchUp()
	}
	cluster.Node(id).Restart()
}

func killApplication(w *pipeline) {
	before := w.output.Current().Aborted
	w.killInstance().Start()
	w.catchUp()
	if aborted := w.output.Current().Aborted - before; aborted > 0 {
		w.interrupted++
		w.logf("%d records were aborted", aborted)
	}
}

// killApplicationAndCoordinator leaves an open transaction to a coordinator that must
// load it from the log.
func killApplicationAndCoordinator(w *pipeline) {
	id := w.coordinator()
	instance := w.killInstance()
	w.Node(id).Kill()
	w.logf("killed broker %d, a transaction coordinator, too", id)
	instance.Start()
	w.sleepUpTo(5 * time.Second)
	w.Node(id).Restart()
}

func killCoordinator(w *pipeline) {
	w.killBroker(w.World, w.coordinator(), "a transaction coordinator")
}

func killOutputLeader(w *pipeline) {
	w.killBroker(w.World, w.Leader(apptest.OutputTopic), "a leader of the output")
}

func killController(w *pipeline) {
	w.killBroker(w.World, w.Controller(), "the active controller")
}

func killAllBrokers(w *pipeline) {
	w.awaitKillMoment()
	clustertest.Kill(w.Nodes...)
	w.logf("killed all brokers at input %d", w.input.Count())
	w.Restart()
}
