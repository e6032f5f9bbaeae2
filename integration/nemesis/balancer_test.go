//go:build integration

package nemesis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

var _ = register(scenario{
	number: 57, name: "balancer", brokers: 5, atLeast: 30 * time.Second,
	does: "with the balancer in the mode full, a broker stays down until it is replaced, and a follower fails while it is filled again",
	run: func(w *world) {
		w.configureBalancer("klamm.balancer.mode=full", "klamm.balancer.interval.ms=200", "klamm.balancer.replace.after.ms=3000")
		w.awaitReplicasOn(5)
		for w.next(time.Second) {
			victim := w.leader(w.anyPartition())
			w.kill(victim)
			w.awaitThreeInSync(fmt.Sprint("the replacement of broker ", victim), func(replicas []int32) bool { return !slices.Contains(replicas, victim) })
			w.goesOn()
			w.start(victim)
			w.awaitReplicasOn(victim)
			other := w.follower(w.anyPartition())
			w.kill(other)
			w.rest(time.Duration(w.rand.Int64N(int64(5 * time.Second))))
			w.start(other)
			w.goesOn()
		}
		w.awaitThreeInSync("the last moves", func([]int32) bool { return true })
		// The final checks compare brokers that have all partitions.
		w.configureBalancer("klamm.balancer.mode=off")
		w.move(1, 2, 3)
	},
	then: func(w *world) {
		var repairs, others int
		for p := range partitions {
			for _, c := range w.changes(p) {
				switch {
				case !strings.HasPrefix(c.Cause, "balancer: broker "):
				case strings.Contains(c.Cause, " down for "):
					repairs++
				default:
					others++
				}
			}
		}
		w.T.Logf("the balancer started %d repairs and %d other moves", repairs, others)
		if repairs == 0 || others == 0 {
			w.T.Error("the history must name the balancer as the cause of both")
		}
	},
})

func (w *world) configureBalancer(settings ...string) {
	w.T.Helper()
	w.fault("set %v", settings)
	harness.MustRun(w.T, slices.Concat([]string{"config", "set", "brokers"}, settings, []string{"--bootstrap-server", w.servers()})...)
}

// awaitReplicasOn returns when a broker is assigned one of the topic's replicas, which may still be empty.
func (w *world) awaitReplicasOn(id int32) {
	w.T.Helper()
	w.Await(fmt.Sprint("a move to broker ", id), func() bool {
		return slices.ContainsFunc(w.Partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.Replicas, id) })
	})
}

// awaitThreeInSync waits until each partition has three acceptable replicas, all in sync.
func (w *world) awaitThreeInSync(what string, acceptable func(replicas []int32) bool) {
	w.T.Helper()
	began := time.Now()
	w.Await(what, func() bool {
		known := w.Partitions(topic)
		return len(known) == partitions && !slices.ContainsFunc(known, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) != 3 || len(p.ISR) != 3 || !acceptable(p.Replicas)
		})
	})
	w.T.Logf("%s took %v", what, time.Since(began).Round(time.Millisecond))
}
