//go:build integration

package nemesis

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// settledWithin is how long after the last fault a group may take to become stable.
const settledWithin = 30 * time.Second

var stormSettings = []string{
	fmt.Sprint("group.consumer.session.timeout.ms=", stormSession.Milliseconds()), "group.consumer.min.session.timeout.ms=1000",
	fmt.Sprint("group.consumer.heartbeat.interval.ms=", stormHeartbeat.Milliseconds()), "group.consumer.min.heartbeat.interval.ms=100",
}

var _ = register(scenario{
	number: 24, name: "group-storm", stated: true, settings: stormSettings,
	does: "50 members of both group protocols join, leave and are killed, while their coordinators move and are killed",
	run: func(w *world) {
		report := w.runStorm()
		for _, finding := range slices.Concat(report.twoOwners, report.offsetsBack) {
			w.T.Error(finding)
		}
		if report.unsettled != "" {
			w.T.Errorf("%v after the last fault: %s", settledWithin, report.unsettled)
		}
		if report.handovers == 0 || report.commits == 0 || report.staleCommits == 0 {
			w.T.Error("the run had no handovers, commits or stale commits; give it a longer -duration")
		}
	},
})

var _ = register(scenario{
	number: 109, name: "control-two-owners", stated: true, settings: stormSettings, mutation: "assign-before-release",
	does: "scenario 24 with a klamm that assigns a partition before its owner has released it",
	run:  func(w *world) { w.mustFind("two owners", w.runStorm().twoOwners) },
})

var _ = register(scenario{
	number: 110, name: "control-stale-commits", settings: stormSettings, mutation: "commit-ignores-member-epoch",
	does: "scenario 24 with a klamm that accepts a commit of an earlier member epoch",
	run:  func(w *world) { w.mustFind("offset that went back", w.runStorm().offsetsBack) },
})

func (w *world) mustFind(what string, findings []string) {
	w.T.Helper()
	if len(findings) == 0 {
		w.T.Errorf("the checker found no %s", what)
		return
	}
	w.T.Logf("%d findings, for example: %s", len(findings), findings[0])
}

// runStorm replaces members and breaks coordinators until the time is up.
func (w *world) runStorm() stormReport {
	w.T.Helper()
	s := w.startStorm()
	if unsettled := s.awaitSettled(w.Patience); unsettled != "" && w.mutation == "" {
		w.T.Fatalf("before any fault: %s", unsettled)
	}
	churn := s.startChurn()
	for w.next(3 * time.Second) {
		victim := w.coordinator(groupCoordinator, stormGroups[w.rand.IntN(len(stormGroups))])
		if w.rand.IntN(2) == 0 {
			w.moveCoordinators(victim)
			continue
		}
		w.kill(victim)
		w.rest(time.Duration(w.rand.Int64N(int64(session))))
		w.start(victim)
		w.awaitWhole()
		w.AwaitISR(protocol.OffsetsTopic, w.replicas...)
	}
	churn.end()
	return s.finish(s.awaitSettled(settledWithin))
}

// moveCoordinators gives the partitions of __consumer_offsets that a broker leads to others.
func (w *world) moveCoordinators(from int32) {
	w.T.Helper()
	w.fault("move the coordinators of %d", from)
	known := w.Partitions(protocol.OffsetsTopic)
	assignment := make([][]int32, len(known))
	moved := kmsg.ElectLeadersRequestTopic{Topic: protocol.OffsetsTopic}
	for _, p := range known {
		if assignment[p.Partition] = p.Replicas; p.Leader == from {
			assignment[p.Partition] = append(slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == from }), from)
			moved.Partitions = append(moved.Partitions, p.Partition)
		}
	}
	w.Move(protocol.OffsetsTopic, assignment...)
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = append(req.Topics, moved)
	w.Await(fmt.Sprintf("the coordinators to leave %d", from), func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w.World, req)
		return !slices.ContainsFunc(w.Partitions(protocol.OffsetsTopic), func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader == from && slices.Contains(moved.Partitions, p.Partition)
		})
	})
}
