//go:build integration

package nemesis

import (
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// The streams members send heartbeats only between faults.
var streamsSettings = []string{
	"group.streams.max.session.timeout.ms=600000", "group.streams.session.timeout.ms=600000", "group.streams.initial.rebalance.delay.ms=0",
}

var _ = register(scenario{
	number: 52, name: "everything-in-production", stated: true, production: true, brokers: 4,
	settings: slices.Concat(txnSettings, stormSettings, shareSettings, streamsSettings, compactionSettings),
	does:     "in the production profile, transactions, compaction and all group types run while all topics move and brokers are killed and frozen",
	run: func(w *world) {
		txns := w.startTxnLoad(newLateRequests(w.seed, 5, 2*txnTimeout),
			[]txnClient{{"old", 1, lateInVersion1}, {"new", 2, lateInVersion2}}, []txnClient{{"copier", 2, lateInVersion2}})
		txns.awaitCommits()
		keys, shares, streams, groups := w.startKeys(), w.startShareLoad(), w.startStreams(), w.startStorm()
		churn := groups.startChurn()
		for round := 0; w.next(2*time.Second) || round < 2; round++ {
			to := [][]int32{{2, 3, 4}, {1, 2, 3}}[round%2]
			keys.write()
			w.startMovingAll(to)
			txns.breakBroker()
			w.heal()
			keys.write()
			w.awaitMoved(to)
			txns.awaitStable()
			txns.awaitCommits()
			shares.replaceConsumer()
			streams.replaceMember()
		}
		churn.end()
		storm := groups.finish(groups.awaitSettled(settledWithin))
		if storm.unsettled != "" {
			w.T.Errorf("%v after the last fault: %s", settledWithin, storm.unsettled)
		}
		for _, finding := range slices.Concat(storm.twoOwners, storm.offsetsBack, shares.finish(), keys.differences()) {
			w.T.Error(finding)
		}
		w.failOn(txns.finish().Findings)
	},
})

// startMovingAll reassigns the scenario's topics and the internal ones.
func (w *world) startMovingAll(to []int32) {
	w.T.Helper()
	w.fault("move all topics to %v", to)
	for _, name := range []string{
		topic, inputTopic, outputTopic, compactedTopic, stormTopic, protocol.OffsetsTopic, protocol.TransactionStateTopic, shareState,
	} {
		w.Move(name, rotations(to, len(w.Partitions(name)))...)
	}
}

// streamsLoad is a streams group with three members.
type streamsLoad struct {
	w       *world
	members []*grouptest.Member
	joined  int
}

func (w *world) startStreams() *streamsLoad {
	l := &streamsLoad{w: w}
	for range 3 {
		l.join()
	}
	l.settle()
	return l
}

func (l *streamsLoad) join() {
	l.joined++
	l.members = append(l.members, grouptest.Join(l.w.World, grouptest.Streams, "streams", fmt.Sprint("instance-", l.joined), topic))
}

// replaceMember also shows that the others have kept their epochs through the faults.
func (l *streamsLoad) replaceMember() {
	l.members[0].Leave()
	l.members = l.members[1:]
	l.join()
	l.settle()
}

func (l *streamsLoad) settle() {
	l.w.T.Helper()
	grouptest.Settle(2*partitions, l.members...)
	owners := map[string]string{}
	for _, m := range l.members {
		for subtopology, tasks := range m.Assigned {
			for _, p := range tasks {
				task := fmt.Sprint(subtopology, "_", p)
				if other, ok := owners[task]; ok {
					l.w.T.Errorf("%s and %s both have the active task %s", other, m.ID, task)
				}
				owners[task] = m.ID
			}
		}
	}
}
