package role

import (
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// stalledTaskProblems lists the background work that makes no progress, and that no other kind of problem covers.
func (s *services) stalledTaskProblems() []problem.Problem {
	id, cleaner := s.Config.Node.ID, s.cleaner.Stats()
	expiring := s.store.FutureTimestamps()
	if s.tier != nil {
		expiring = append(expiring, s.tier.FutureTimestamps()...)
	}
	return slices.Concat(
		uncleanableProblems(id, cleaner.Uncleanable),
		s.disabledCleanerProblems(),
		heldRemovalProblems(id, s.replicas.RemovalHolds()),
		futureTimestampProblems(id, expiring, cleaner.FutureTimestamps),
	)
}

func uncleanableProblems(id protocol.NodeID, logs []storage.UncleanableLog) (all []problem.Problem) {
	for _, log := range logs {
		all = append(all, problem.New(problem.TaskStalled,
			"broker %d cannot compact %s, so that log grows: %v; remove the cause, such as by enlarging a full volume, "+
				"and the cleaner tries again within 15 minutes",
			id, log.TopicPartition, log.Err).OfTopic(log.Topic))
	}
	return all
}

func (s *services) disabledCleanerProblems() []problem.Problem {
	if s.cleaner.Config().Threads > 0 {
		return nil
	}
	compacted := 0
	for _, log := range s.store.Logs() {
		if log.Config().Compaction.Enabled {
			compacted++
		}
	}
	if compacted == 0 {
		return nil
	}
	return []problem.Problem{problem.New(problem.TaskStalled,
		"the cleaner of broker %d is off, so %d compacted log(s) grow; remove log.cleaner.enable=false or log.cleaner.threads=0 from its file, and restart it",
		s.Config.Node.ID, compacted)}
}

// heldRemovalPatience is longer than a broker's restart, and than most passes of the cleaner.
const heldRemovalPatience = time.Hour

var heldRemovalAdvice = map[replica.HoldReason]string{
	replica.HoldUnavailable:  "is unavailable; bring it back, or reassign the partition",
	replica.HoldNotCompacted: "has not compacted that far; check the cleaner of that broker",
	replica.HoldOutOfSync:    "is out of sync; let it catch up, or reassign the partition",
}

func heldRemovalProblems(id protocol.NodeID, holds []replica.RemovalHold) (all []problem.Problem) {
	for _, hold := range holds {
		if waited := time.Since(hold.Since); waited >= heldRemovalPatience {
			all = append(all, problem.New(problem.TaskStalled, "broker %d has kept the expired tombstones of %s for %v, because the replica on broker %d %s",
				id, hold.TopicPartition, waited.Round(time.Minute), hold.Replica, heldRemovalAdvice[hold.Reason]).OfTopic(hold.Topic))
		}
	}
	return all
}

func futureTimestampProblems(id protocol.NodeID, ofRetention, ofCleaner []storage.FutureTimestamp) (all []problem.Problem) {
	add := func(task string, f storage.FutureTimestamp, step string) {
		all = append(all, problem.New(problem.TaskStalled,
			"the %s of %s on broker %d waits for a record below offset %d that has the timestamp %s; correct the producer's clock, and %s",
			task, f.TopicPartition, id, f.Below, f.Time.UTC().Format(time.RFC3339), step).OfTopic(f.Topic))
	}
	for _, f := range ofRetention {
		add("retention", f, fmt.Sprintf("if the records below that offset may go, run klamm topic delete-records %s/%d --before %d", f.Topic, f.Partition, f.Below))
	}
	for _, f := range ofCleaner {
		add("compaction", f, "set min.compaction.lag.ms=0 on the topic until the cleaner has passed that offset")
	}
	return all
}
