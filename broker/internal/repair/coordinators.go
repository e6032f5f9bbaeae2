package repair

import (
	"sync"

	"github.com/klamm/klamm/protocol"
)

// Readers skip a gap for which no replica has answered, and so does the load of a coordinator. If a repair fills
// the gap later, the coordinator's state is outdated. Only a new leader epoch loads the partition again, so
// such a leader withdraws like a damaged one.

// repairedLeaders are the partitions of coordinators that were repaired while this broker led them.
type repairedLeaders struct {
	mu     sync.Mutex // a leaf
	epochs map[protocol.TopicPartition]protocol.LeaderEpoch
}

// noteRepair remembers the leader epoch in which a repair has ended. The repair may have begun in an earlier epoch.
func (s *Service) noteRepair(tp protocol.TopicPartition) {
	if !protocol.IsInternalTopic(tp.Topic) {
		return
	}
	_, replicas := s.cfg.Replicas()
	s.leaders.mu.Lock()
	defer s.leaders.mu.Unlock()
	for _, r := range replicas {
		if r.TopicPartition == tp && r.Assignment.Leader == s.cfg.Node {
			s.leaders.epochs[tp] = r.Assignment.LeaderEpoch
			s.Recheck()
		}
	}
}

// isOutdated reports whether a replica's coordinator may have loaded the log before its repair.
func (l *repairedLeaders) isOutdated(r Replica) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	epoch, ok := l.epochs[r.TopicPartition]
	return ok && epoch == r.Assignment.LeaderEpoch
}
