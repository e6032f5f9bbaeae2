//go:build integration

package nemesis

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

var _ = register(scenario{
	number: 11, name: "controller-cut-off",
	does: "the active controller is cut off from the other two and still reaches the brokers; another takes over",
	run: func(w *world) {
		for w.next(time.Second) {
			victim := w.active()
			for _, other := range w.otherControllers(victim) {
				w.net.Cut(victim, other)
			}
			w.fault("cut controller %d from the others", victim)
			w.awaitController(victim)
			w.goesOn()
			w.rest(2 * session)
			w.goesOn()
			w.mend()
			w.goesOn()
		}
	},
})

var _ = register(scenario{
	number: 12, name: "one-way-between-controllers",
	does: "what the active controller sends to another one is lost, and the reverse arrives; at most one election each time",
	run: func(w *world) {
		for w.next(time.Second) {
			active, epoch := w.quorumLeader()
			others := w.otherControllers(active)
			deaf := others[w.rand.IntN(len(others))]
			w.fault("nothing that %d sends arrives at %d", active, deaf)
			w.net.Drop(active, deaf)
			w.goesOn()
			w.rest(3 * session)
			w.goesOn()
			w.mend()
			w.goesOn()
			w.rest(session)
			w.elected(epoch, 1)
		}
	},
})

var _ = register(scenario{
	number: 13, name: "leader-without-followers", stated: true, atLeast: 40 * time.Second,
	does: "a leader is cut off from the other brokers, not from clients and controllers: alone in sync it acknowledges nothing",
	run: func(w *world) {
		for w.next(time.Second) {
			victim := w.leader(w.anyPartition())
			led := w.ledBy(victim)
			w.fault("cut %d, which leads %v, from the other brokers", victim, led)
			for _, other := range w.brokers() {
				if other != victim {
					w.net.Cut(victim, other)
				}
			}
			w.Await("it to be alone in sync where it leads, and out of sync elsewhere", func() bool {
				known := w.Partitions(topic)
				return len(known) == partitions && !slices.ContainsFunc(known, func(p kmsg.MetadataResponseTopicPartition) bool {
					return slices.Contains(p.ISR, victim) && (p.Leader != victim || len(p.ISR) > 1)
				})
			})
			w.rest(500 * time.Millisecond) // acknowledgements that are on their way
			before := w.load.acked()
			w.rest(session)
			after := w.load.acked()
			for p := range int32(partitions) {
				grown, mute := after[p]-before[p], slices.Contains(w.ledBy(victim), p)
				if mute && grown > 0 {
					w.T.Errorf("partition %d acknowledged %d records with one replica in sync", p, grown)
				}
				if !mute && grown == 0 {
					w.T.Errorf("partition %d, which two others have, acknowledged nothing", p)
				}
			}
			w.mend()
			w.goesOn()
			w.awaitWhole()
		}
	},
})

var _ = register(scenario{
	number: 14, name: "broker-without-controllers",
	does: "a broker is cut off from the controllers only: it is fenced, and what it led is led by others",
	run: func(w *world) {
		for w.next(time.Second) {
			victim := w.leader(w.anyPartition())
			w.fault("cut %d from the controllers", victim)
			for _, controller := range w.controllerIDs() {
				w.net.Cut(victim, controller)
			}
			w.awaitNewLeaderBut(victim)
			w.goesOn()
			w.rest(session)
			w.goesOn()
			w.mend()
			w.awaitWhole()
		}
	},
})

var _ = register(scenario{
	number: 15, name: "ring", atLeast: 40 * time.Second,
	does: "every node reaches two others only, other ones each ten seconds; afterwards leaders change twice at most",
	run: func(w *world) {
		for time.Now().Before(w.until) {
			ring := w.ids()
			w.rand.Shuffle(len(ring), func(i, j int) { ring[i], ring[j] = ring[j], ring[i] })
			w.net.Heal()
			for i, a := range ring {
				for j := i + 2; j < len(ring) && !(i == 0 && j == len(ring)-1); j++ {
					w.net.Cut(a, ring[j])
				}
			}
			w.fault("a ring of %v", ring)
			w.rest(10 * time.Second)
		}
		mended := time.Now()
		w.mend()
		w.goesOn()
		w.awaitWhole()
		w.rest(2 * session)
		w.limitLeaderChanges(mended, 2)
	},
})

// A link of 3 Mbit/s that takes 100 ms, and what the producers on franz-go add to each
// record so that more than that is written.
const (
	slowBytes = 3_000_000 / 8
	slowDelay = 100 * time.Millisecond
	slowLoad  = 4 << 10
)

var _ = register(scenario{
	number: 16, name: "slow-link", atLeast: 75 * time.Second, padding: slowLoad,
	does: "a follower's link is slow, and carries less than is written: it leaves the in-sync sets, and does not come and go",
	run: func(w *world) {
		changes, minutes := slowLink(w)
		for p, n := range changes {
			// It leaves, and is back in the end.
			if float64(n) > 2+2*minutes {
				w.T.Errorf("the slow broker left the in-sync set of partition %d or came back %d times in %.1f minutes", p, n, minutes)
			}
		}
	},
})

var _ = register(scenario{
	number: 106, name: "control-slow-link", atLeast: 75 * time.Second, padding: slowLoad, mutation: "isr-admits-any-follower",
	does: "the same with a klamm that takes a follower for in sync before it has caught up: it comes and goes",
	run: func(w *world) {
		changes, minutes := slowLink(w)
		if slices.ContainsFunc(changes[:], func(n int) bool { return float64(n) <= 2+2*minutes }) {
			w.T.Errorf("in-sync sets must have changed all the time, and did %v times in %.1f minutes", changes, minutes)
		}
	},
})

// slowLink has a follower's link be slow until all is to be healed, and then no more.
// It tells how often that follower left each partition's in-sync set or came back, and
// in what time.
func slowLink(w *world) (changes [partitions]int, minutes float64) {
	w.T.Helper()
	slow := w.brokers()[w.rand.IntN(3)]
	others := slices.DeleteFunc(w.brokers(), func(id int32) bool { return id == slow })
	w.stop(slow) // it leads nothing then
	link := w.net.Relay(slow, others...)
	w.start(slow)
	w.awaitWhole()
	before := w.cameAndWent(slow)

	w.fault("what %d fetches takes %v longer, and is %d bytes a second at most", slow, slowDelay, slowBytes)
	link.Slow(slowDelay, slowBytes)
	began := time.Now()
	w.Await("it to be out of sync", func() bool {
		known := w.Partitions(topic)
		return len(known) == partitions && !slices.ContainsFunc(known, func(p kmsg.MetadataResponseTopicPartition) bool {
			return slices.Contains(p.ISR, slow)
		})
	})
	w.T.Logf("out of sync after %v", time.Since(began).Round(time.Millisecond))
	sent, acknowledged := w.load.count()
	for w.next(5 * time.Second) {
		w.goesOn()
	}
	moreSent, moreAcknowledged := w.load.count()
	sent, acknowledged = moreSent-sent, moreAcknowledged-acknowledged
	minutes = time.Since(began).Minutes()
	w.T.Logf("meanwhile %d records were sent and %d acknowledged", sent, acknowledged)
	if acknowledged < sent*9/10 {
		w.T.Errorf("of %d records that were sent while a follower was out of sync %d were acknowledged", sent, acknowledged)
	}
	w.fault("nothing is slow")
	link.Slow(0, 0)
	w.awaitWhole()
	changes = w.cameAndWent(slow)
	for p := range changes {
		changes[p] -= before[p]
	}
	return changes, minutes
}

var _ = register(scenario{
	number: 26, name: "evidence-that-lies",
	does: "connections of a node that lives are reset, and refused: one election or fencing each time at most, and it is back at once",
	run: func(w *world) {
		for w.next(time.Second) {
			active, epoch := w.quorumLeader()
			if w.rand.IntN(2) == 0 {
				w.fault("connections to controller %d are reset", active)
				w.net.Reject(harness.ControllerPort, active)
				w.rest(session / 3) // brokers that are silent for longer are fenced
				w.mend()
				w.goesOn()
				w.rest(session)
				w.elected(epoch, 2) // it may be elected again
			} else {
				victim := w.leader(w.anyPartition())
				began := time.Now()
				w.fault("connections to broker %d are reset", victim)
				w.net.Reject(0, victim)
				w.rest(session / 3)
				w.mend()
				mended := time.Now()
				w.goesOn()
				w.awaitWhole()
				w.T.Logf("back in sync %v after the mend", time.Since(mended).Round(time.Millisecond))
				w.limitLeaderChanges(began, 2)
				w.elected(epoch, 1)
			}
		}
	},
})

// mend lets everything through again.
func (w *world) mend() {
	w.T.Helper()
	w.fault("all links are whole")
	w.net.Heal()
}

func (w *world) controllerIDs() []int32 {
	return slices.DeleteFunc(w.ids(), func(id int32) bool { return id <= 100 })
}

func (w *world) otherControllers(active int32) []int32 {
	return slices.DeleteFunc(w.controllerIDs(), func(id int32) bool { return id == active })
}

// quorumLeader returns the active controller and its epoch.
func (w *world) quorumLeader() (active, epoch int32) {
	w.T.Helper()
	w.Await("a controller", func() bool {
		resp := harness.Ask[*kmsg.DescribeQuorumResponse](w.World, harness.QuorumRequest("__cluster_metadata", 0))
		if resp.ErrorCode != 0 || len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			return false
		}
		p := resp.Topics[0].Partitions[0]
		active, epoch = p.LeaderID, p.LeaderEpoch
		return active > 0
	})
	return active, epoch
}

// elected fails where more controllers were since an epoch.
func (w *world) elected(since, most int32) {
	w.T.Helper()
	active, epoch := w.quorumLeader()
	w.T.Logf("controller %d, %d epochs on", active, epoch-since)
	if epoch-since > most {
		w.T.Errorf("%d elections of a controller, want %d at most", epoch-since, most)
	}
}

// ledBy is the partitions that a broker leads.
func (w *world) ledBy(id int32) (led []int32) {
	w.T.Helper()
	for _, p := range w.Partitions(topic) {
		if p.Leader == id {
			led = append(led, p.Partition)
		}
	}
	return led
}

// limitLeaderChanges fails if a partition has changed its leader too often since a time. It reads
// the metadata log, because a broker that is cut off reports old leader epochs.
func (w *world) limitLeaderChanges(since time.Time, limit int) {
	w.T.Helper()
	w.SameMetadata(w.All()...)
	for p := range partitions {
		var lines []string
		for _, c := range w.changes(p) {
			for _, field := range c.Changes {
				if field.Path == "leaderEpoch" && c.Timestamp >= since.UnixMilli() {
					lines = append(lines, c.line)
				}
			}
		}
		if len(lines) > limit {
			w.T.Errorf("partition %d has changed its leader more than %d times:\n%s", p, limit, strings.Join(lines, ""))
		}
	}
}

// awaitNewLeaderBut is awaitNewLeader as others than that broker tell, which does not
// hear of it.
func (w *world) awaitNewLeaderBut(old int32) {
	w.T.Helper()
	other := w.brokers()[old%int32(len(w.Nodes))]
	w.Await(fmt.Sprintf("others to lead than %d", old), func() bool {
		known := w.partitionsAt(other)
		return len(known) == partitions && !slices.ContainsFunc(known, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader == old || p.Leader < 0
		})
	})
}

// cameAndWent is how often a broker came into each partition's in-sync set, or left it.
func (w *world) cameAndWent(id int32) (changes [partitions]int) {
	w.T.Helper()
	for p := range changes {
		was := true
		for _, c := range w.changes(p) {
			for _, field := range c.Changes {
				var isr []int32
				if field.Path != "isr" {
					continue
				}
				if err := json.Unmarshal(field.To, &isr); err != nil {
					w.T.Fatalf("%s: %v", c.line, err)
				}
				if is := slices.Contains(isr, id); is != was {
					was = is
					changes[p]++
				}
			}
		}
	}
	return changes
}
