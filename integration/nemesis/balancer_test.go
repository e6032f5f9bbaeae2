//go:build integration

package nemesis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

const (
	replaceAfter = 2 * time.Second
	// calm is the balancer's ten minutes, at the interval of these scenarios.
	calm = 4 * time.Second
)

var _ = register(scenario{
	number: 57, name: "balancer", brokers: 5, atLeast: 30 * time.Second, then: expectAutomaticMoves,
	does: "with the balancer in the mode full, a broker stays down until it is replaced, and a follower fails while it is filled again",
	run: func(w *world) {
		w.startBalancer()
		for w.next(time.Second) {
			victim := w.leader(w.anyPartition())
			w.kill(victim)
			w.awaitReplacement(victim)
			w.goesOn()
			w.start(victim)
			w.awaitReplicasOn(victim)
			other := w.follower(w.anyPartition())
			w.kill(other)
			w.rest(time.Duration(w.rand.Int64N(int64(5 * time.Second))))
			w.start(other)
			w.goesOn()
		}
		w.endBalancer()
	},
})

var _ = register(scenario{
	number: 58, name: "balancer-power-loss-after-move", brokers: 5, atLeast: 30 * time.Second, buildsVolatile: true, then: expectAutomaticMoves,
	does: "a new replica loses power as soon as its move is complete: after a repair together with another replica, and after a move to a returned broker",
	run: func(w *world) {
		w.onPower()
		w.startBalancer()
		for w.next(time.Second) {
			w.awaitThreeInSync("the earlier moves")
			p := w.anyPartition()
			before := w.partition(p).Replicas
			victim := before[w.rand.IntN(3)]
			w.stop(victim)
			// Once every partition has three replicas in sync, two may lose records.
			w.awaitReplacement(victim)
			after := w.partition(p).Replicas
			cut := []int32{without(after, before...)[0], without(before, victim)[0]}
			w.cutPower(cut...)
			w.start(cut...)
			w.goesOn()
			w.awaitThreeInSync("the return of both")

			w.start(victim)
			w.Await("a move to end", func() bool {
				return slices.ContainsFunc(w.Partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool {
					return len(p.Replicas) == 3 && slices.Contains(p.Replicas, victim)
				})
			})
			w.cutPower(victim)
			w.start(victim)
			w.goesOn()
		}
		w.endBalancer()
		w.offPower()
	},
})

var _ = register(scenario{
	number: 59, name: "balancer-only-copy", brokers: 5, then: expectAutomaticMoves,
	does: "three brokers crash, two return with empty disks, and the third with the only copy long after the balancer's delay",
	run: func(w *world) {
		w.startBalancer()
		w.awaitBalancerAtRest()
		p := w.anyPartition()
		replicas := w.partition(p).Replicas
		last := replicas[w.rand.IntN(3)]
		w.kill(replicas...)
		for _, id := range without(replicas, last) {
			w.wipe(id)
		}
		w.start(without(replicas, last)...)
		w.Await("the repair to be blocked", func() bool {
			return slices.ContainsFunc(w.balancerWork(), func(work statusRow) bool { return strings.Contains(work.Why, "has no leader") })
		})
		w.rest(5 * replaceAfter)
		for _, known := range w.Partitions(topic) {
			if known.Partition == p && (known.Leader >= 0 || !slices.Equal(known.Replicas, replicas)) {
				w.T.Errorf("partition %d had the replicas %v, and has %v and the leader %d without its only copy", p, replicas, known.Replicas, known.Leader)
			}
		}
		w.start(last)
		w.goesOn()
		w.endBalancer()
	},
})

// startBalancer sets the mode full, and returns when the balancer has begun to fill the empty brokers.
func (w *world) startBalancer() {
	w.T.Helper()
	w.configureBalancer(config.BalancerModeKey+"=full", fmt.Sprint(config.BalancerIntervalKey, "=", calm.Milliseconds()/20),
		fmt.Sprint(config.BalancerReplaceAfterKey, "=", replaceAfter.Milliseconds()))
	w.awaitReplicasOn(5)
}

// endBalancer requires the balancer to come to rest. It then returns the topic to three brokers, which the final checks compare.
func (w *world) endBalancer() {
	w.T.Helper()
	w.load.admin.end() // new topics could call for further moves
	w.awaitBalancerAtRest()
	w.configureBalancer(config.BalancerModeKey + "=off")
	w.move(1, 2, 3)
}

func expectAutomaticMoves(w *world) {
	var repairs, others, cancelled int
	for p := range partitions {
		for _, c := range w.changes(p) {
			switch cause, isOwn := strings.CutPrefix(c.Cause, "balancer: "); {
			case !isOwn:
			case strings.Contains(cause, "cancelled"):
				cancelled++
			case strings.Contains(cause, " down for "), strings.Contains(cause, " offline for "):
				repairs++
			case strings.Contains(cause, " of the average "):
				others++
			}
		}
	}
	w.T.Logf("the balancer started %d repairs and %d other moves, and cancelled %d", repairs, others, cancelled)
	if repairs == 0 || others == 0 {
		w.T.Error("the history must name the balancer as the cause of both")
	}
}

// witnesses are the brokers that run and are connected, and so follow the metadata.
func (w *world) witnesses() []int32 {
	return slices.DeleteFunc(w.brokers(), func(id int32) bool { return w.dead[id] || w.frozen[id] || w.isolated[id] })
}

func (w *world) witness() int32 { return w.witnesses()[0] }

func (w *world) configureBalancer(settings ...string) {
	w.T.Helper()
	w.fault("set %v", settings)
	req := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeBroker, "", settings...))
	w.Await(fmt.Sprint("the configs ", settings), func() bool {
		resp, err := w.Client.Broker(int(w.witness())).Request(w.Within(), req)
		return err == nil && resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
}

// statusRow is a row of klamm cluster balancer status.
type statusRow struct {
	Reason, State, Why string
	Partitions         int
}

func (w *world) balancerWork() []statusRow {
	w.T.Helper()
	return clustertest.Decode[struct{ Work []statusRow }](w.T, "balancer", "status", "--json", "--bootstrap-server", w.Node(w.witness()).Address).Work
}

// allPartitions returns those of all topics by name, or nil if the broker does not respond.
func (w *world) allPartitions(id int32) map[string]kmsg.MetadataResponseTopicPartition {
	resp, err := w.Client.Broker(int(id)).Request(w.Within(), kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil
	}
	all := make(map[string]kmsg.MetadataResponseTopicPartition)
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			all[fmt.Sprint(*t.Topic, "-", p.Partition)] = p
		}
	}
	return all
}

// awaitBalancerAtRest waits until no replica has moved for longer than the balancer waits between two checks
// of the whole cluster. The status also lists the moves that would follow a longer wait.
func (w *world) awaitBalancerAtRest() {
	w.T.Helper()
	began := time.Now()
	var work []statusRow
	defer func() {
		w.T.Logf("after %v, the balancer's work is %+v", time.Since(began).Round(time.Millisecond), work)
	}()
	w.Await("the balancer to come to rest", func() bool {
		before := w.allPartitions(w.witness())
		w.rest(calm + time.Second)
		after := w.allPartitions(w.witness())
		// The load creates and deletes topics meanwhile.
		hasMoved := slices.ContainsFunc(slices.Collect(maps.Keys(before)), func(name string) bool {
			now, exists := after[name]
			return exists && !slices.Equal(now.Replicas, before[name].Replicas)
		})
		work = w.balancerWork()
		return before != nil && after != nil && !hasMoved && len(work) == 0
	})
}

// awaitReplicasOn returns when a broker is assigned one of the topic's replicas, which may still be empty.
func (w *world) awaitReplicasOn(id int32) {
	w.T.Helper()
	w.Await(fmt.Sprint("a move to broker ", id), func() bool {
		return slices.ContainsFunc(w.Partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.Replicas, id) })
	})
}

func (w *world) awaitReplacement(id int32) {
	w.T.Helper()
	w.awaitThreeInSync(fmt.Sprint("the replacement of broker ", id), id)
}

// awaitThreeInSync waits until each partition of every topic has three replicas, all in sync, and none on the given brokers.
func (w *world) awaitThreeInSync(what string, excluded ...int32) {
	w.T.Helper()
	began := time.Now()
	w.Await(what, func() bool {
		// A broker that has just returned may still have the metadata from before its fault.
		return !slices.ContainsFunc(w.witnesses(), func(id int32) bool {
			all := slices.Collect(maps.Values(w.allPartitions(id)))
			return len(all) == 0 || slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool {
				return len(p.Replicas) != 3 || len(without(p.ISR, excluded...)) != 3
			})
		})
	})
	w.T.Logf("%s took %v", what, time.Since(began).Round(time.Millisecond))
}

func without(ids []int32, omitted ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(omitted, id) })
}
