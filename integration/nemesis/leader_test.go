//go:build integration

package nemesis

import (
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

var _ = register(scenario{
	number: 1, name: "leader-killed", stated: true, short: 10 * time.Second,
	does: "the leader of a partition is killed, again and again",
	run:  killLeaders,
})

var _ = register(scenario{
	number: 28, name: "leader-killed-unnoticed", settings: []string{"klamm.fast.failure.detection=false"},
	does: "the same where only the end of its session tells that a broker is gone",
	run:  killLeaders,
})

func killLeaders(w *world) {
	for w.next(3 * time.Second) {
		victim := w.leader(w.anyPartition())
		w.kill(victim)
		w.awaitNewLeader(victim)
		w.goesOn()
		w.rest(2 * time.Second)
		w.start(victim)
		w.awaitWhole()
	}
}

var _ = register(scenario{
	number: 7, name: "leader-frozen", stated: true, atLeast: 40 * time.Second,
	does: "the leader of a partition stands still for thirty seconds, and finds requests of old when it goes on",
	run: func(w *world) {
		for w.next(2 * time.Second) {
			victim := w.leader(w.anyPartition())
			epochs := w.epochs(victim)
			z := w.hauntedBy(victim)
			w.freeze(victim)
			z.send()
			w.awaitNewLeader(victim)
			z.send()
			w.goesOn()
			w.rest(30*time.Second - session)
			w.thaw(victim)
			w.awaitWhole()
			z.refused(victim, epochs)
			z.end()
		}
	},
})

var _ = register(scenario{
	number: 31, name: "leader-silent", stated: true, combined: true, defaultSession: true, atLeast: 40 * time.Second,
	does: "a leader's node is frozen or cut off for about as long as early fencing takes",
	run: func(w *world) {
		for w.next(2 * time.Second) {
			victim := w.leader(w.anyPartition())
			silence := 1500*time.Millisecond + time.Duration(w.rand.Int64N(int64(3*time.Second)))
			if w.rand.IntN(2) == 0 {
				w.freeze(victim)
				time.Sleep(silence)
				w.thaw(victim)
			} else {
				w.fault("isolate %d", victim)
				w.net.Isolate(victim)
				time.Sleep(silence)
				w.heal()
			}
			w.awaitWhole()
			w.goesOn()
		}
		if !slices.ContainsFunc(w.Nodes, func(n *harness.Node) bool { return strings.Contains(n.Log(), "evicted a broker") }) {
			w.T.Error("no broker was evicted before its session expired")
		}
	},
})
