package role

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// loadPatience is how long a topic loads before an operator is asked whether klamm backup restore still runs.
const loadPatience = 15 * time.Minute

func (s *services) restoreProblems() []problem.Problem {
	if s.restores == nil {
		return nil
	}
	now := time.Now()
	all := failingLoads(s.Config.Node.ID, s.restores.Partitions(), now)
	if s.tier.Sweeper() == s.Config.Node.ID { // the other brokers would repeat these
		for t, origin := range s.broker.Image().RestoredTopics() {
			all = append(all, unfinishedRestore(t.Name, origin, now)...)
		}
	}
	return all
}

// failingLoads reports all partitions as one problem, because they usually have one cause.
func failingLoads(broker protocol.NodeID, loads []restore.PartitionStatus, now time.Time) []problem.Problem {
	failing := slices.DeleteFunc(slices.Clone(loads), func(p restore.PartitionStatus) bool { return !hasLasted(p.Failure, now) })
	if len(failing) == 0 {
		return nil
	}
	return []problem.Problem{problem.New(problem.RestoreFailing, "broker %d cannot restore %d partition(s), such as %s: %v",
		broker, len(failing), failing[0].TopicPartition, failing[0].Failure.Err).OfTopic(failing[0].Topic)}
}

func unfinishedRestore(topic string, origin metadata.Origin, now time.Time) []problem.Problem {
	age := now.Sub(time.UnixMilli(origin.SinceMs))
	if origin.State != metadata.RestoreLoading || age <= loadPatience {
		return nil
	}
	return []problem.Problem{problem.New(problem.RestoreUnfinished,
		"topic %s has been loading from a backup for %v, and refuses clients; if klamm backup restore is no longer running, run it again or delete the topic",
		topic, age.Round(time.Second)).OfTopic(topic)}
}
