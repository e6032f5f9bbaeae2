package repair

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// spacePollInterval is the time between two requests for the other brokers' free space.
	spacePollInterval = 2 * time.Second
	// withdrawalTimeout limits a request. The next round decides again instead of retrying.
	withdrawalTimeout = 2 * time.Second
	// maxPartitions limits the partitions in one request to the controller.
	maxPartitions = 2000
)

// condition holds the facts that decide whether a replica should be electable.
type condition struct {
	withdrawn, damaged, full, stalls bool
	// outdated is set if the replica's coordinator may have loaded the log before its repair.
	outdated bool
	// alternatives are the other replicas that the controller could elect now.
	alternatives []protocol.NodeID
}

type withdrawalStep int

const (
	stepNone withdrawalStep = iota
	stepWithdraw
	stepWithdrawIfSpace // if an alternative has space
	stepRestore
)

func (c condition) nextStep() withdrawalStep {
	lacksRecords := c.damaged || c.outdated
	needed := len(c.alternatives) == 0 || (!lacksRecords && !c.full)
	switch {
	case needed && c.withdrawn:
		return stepRestore
	case needed, c.withdrawn && !c.stalls:
		return stepNone
	case lacksRecords, c.withdrawn: // repeating the report removes a replica from the ISR
		return stepWithdraw
	}
	return stepWithdrawIfSpace
}

// IsWithdrawn reports whether the metadata shows a replica as withdrawn from elections.
func IsWithdrawn(p *metadata.Partition, id protocol.NodeID) bool {
	i := slices.Index(p.Replicas, id)
	return i >= 0 && i < len(p.Directories) && p.Directories[i] == protocol.LostDir
}

// electable returns the replicas that could lead without an unclean election.
func electable(img *metadata.Image, p *metadata.Partition) []protocol.NodeID {
	for _, ids := range [][]protocol.NodeID{p.ISR, p.ELR, p.LastKnownELR} {
		if len(ids) > 0 {
			return available(img, p, ids)
		}
	}
	return nil
}

// available returns those of the replicas that are running and have not withdrawn.
func available(img *metadata.Image, p *metadata.Partition, ids []protocol.NodeID) []protocol.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(id protocol.NodeID) bool {
		return !clusterstate.IsActive(img, id) || IsWithdrawn(p, id)
	})
}

// assessment is a replica and its condition in one round.
type assessment struct {
	Replica
	condition
}

// conditionOf returns the condition of a replica on this broker.
func (s *Service) conditionOf(img *metadata.Image, r Replica) condition {
	p, local := r.Assignment, s.cfg.Node
	damage := slices.DeleteFunc(r.Log.Damage(), func(d storage.DamagedRange) bool { return d.Suspected })
	alternatives := slices.DeleteFunc(electable(img, p), func(id protocol.NodeID) bool { return id == local })
	uncommittedDamage := len(damage) > 0 && damage[len(damage)-1].To > r.HighWatermark()
	isAlone := slices.Equal(p.ISR, []protocol.NodeID{local})
	switch {
	case r.HasBacklog && (isAlone || !uncommittedDamage):
		// Another leader would lack acknowledged records. The followers catch up first, or the operator discards the damage.
		alternatives = nil
	case isAlone && uncommittedDamage:
		// No follower can pass uncommitted damage and join the ISR. But the ELR has all committed records.
		alternatives = available(img, p, p.ELR)
	}
	return condition{
		withdrawn:    IsWithdrawn(p, local),
		damaged:      len(damage) > 0,
		outdated:     s.leaders.isOutdated(r),
		full:         r.Log.Dir().Full(),
		stalls:       r.Stalls,
		alternatives: alternatives,
	}
}

// in returns the report that the replica is in a directory.
func (r Replica) in(dir protocol.UUID) Directory { return Directory{r.TopicID, r.Partition, dir} }

// updateWithdrawals takes the next step for each replica.
func (s *Service) updateWithdrawals(ctx context.Context, img *metadata.Image, replicas []assessment) {
	dirs := map[Directory]bool{}
	var full, leaderless []assessment
	var count int64
	for _, r := range replicas {
		if r.withdrawn {
			count++
		}
		if r.outdated {
			s.Recheck() // Another replica may have yet to join the ISR.
		}
		switch step := r.nextStep(); {
		case r.Moving:
		case step == stepRestore:
			dirs[r.in(r.Log.Dir().ID())] = true
		case step == stepWithdraw:
			dirs[r.in(protocol.LostDir)] = true
		case step == stepWithdrawIfSpace:
			full = append(full, r)
		case r.Assignment.Leader == protocol.NoNode && slices.Contains(electable(img, r.Assignment), s.cfg.Node):
			leaderless = append(leaderless, r)
		}
	}
	s.withdrawn.Store(count)
	if count > 0 || len(leaderless) > 0 {
		s.Recheck()
	}
	if len(full) > 0 && time.Since(s.spacePolled) >= spacePollInterval {
		maps.Copy(dirs, s.withSpaceElsewhere(ctx, full))
		s.spacePolled = time.Now()
	}
	s.report(ctx, slices.Collect(maps.Keys(dirs)))
	if !s.controllerElects.Load() {
		s.elect(ctx, leaderless)
	}
}

// report sends the directories to the controller.
func (s *Service) report(ctx context.Context, dirs []Directory) {
	if len(dirs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	dirs = dirs[:min(len(dirs), maxPartitions)]
	lost := 0
	for _, dir := range dirs {
		if dir.ID == protocol.LostDir {
			lost++
		}
	}
	if lost > 0 {
		s.log.Warn().Int("partitions", lost).Msg("withdrawing replicas from leader elections: they are damaged, a coordinator must load its repaired log, or their disk is full")
	}
	s.cfg.Assign(ctx, dirs)
}

// elect requests elections, because Kafka's controllers and those of older releases hold none
// when a directory is restored.
func (s *Service) elect(ctx context.Context, replicas []assessment) {
	if len(replicas) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	req := kmsg.NewPtrElectLeadersRequest()
	for topic, partitions := range byTopic(replicas[:min(len(replicas), maxPartitions)]) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: partitions})
	}
	result, err := s.cfg.Controller.Do(ctx, req)
	if resp, ok := result.(*kmsg.ElectLeadersResponse); ok && resp.ErrorCode != 0 {
		if code := protocol.Error(resp.ErrorCode); !s.denials.Check(s.log, kmsg.ElectLeaders, code) {
			err = code
		}
	}
	if err != nil {
		failure.Warn(ctx, s.log).Err(err).Int("partitions", len(replicas)).Msg("cannot request leader elections")
	}
}

func byTopic(replicas []assessment) map[string][]int32 {
	topics := map[string][]int32{}
	for _, r := range replicas {
		topics[r.Topic] = append(topics[r.Topic], r.Partition)
	}
	return topics
}

// withSpaceElsewhere returns withdrawals for the replicas of which an alternative has space.
func (s *Service) withSpaceElsewhere(ctx context.Context, replicas []assessment) map[Directory]bool {
	byBroker := map[protocol.NodeID][]assessment{}
	for _, r := range replicas {
		for _, id := range r.alternatives {
			byBroker[id] = append(byBroker[id], r)
		}
	}
	dirs := map[Directory]bool{}
	var mu sync.Mutex // guards dirs
	var polls sync.WaitGroup
	for id, replicas := range byBroker {
		polls.Go(func() {
			hasSpace := s.pollSpace(ctx, id, replicas)
			mu.Lock()
			defer mu.Unlock()
			for _, r := range replicas {
				if hasSpace[r.TopicPartition] {
					dirs[r.in(protocol.LostDir)] = true
				}
			}
		})
	}
	polls.Wait()
	return dirs
}

// pollSpace returns the partitions for which another broker has space.
func (s *Service) pollSpace(ctx context.Context, id protocol.NodeID, replicas []assessment) map[protocol.TopicPartition]bool {
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, partitions := range byTopic(replicas) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := s.cfg.Request(ctx, id, req)
	if err != nil {
		s.log.Debug().Err(err).Int32("replica", int32(id)).Msg("cannot ask a replica for its free space")
		return nil
	}
	described := resp.(*kmsg.DescribeLogDirsResponse)
	s.denials.Check(s.log, kmsg.DescribeLogDirs, protocol.Error(described.ErrorCode))
	hasSpace := map[protocol.TopicPartition]bool{}
	for _, dir := range described.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture && dir.ErrorCode == 0 && storage.HasSpace(dir.TotalBytes, dir.UsableBytes) {
					hasSpace[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = true
				}
			}
		}
	}
	return hasSpace
}
