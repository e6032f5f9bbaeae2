package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A replica that is damaged or on a full disk withdraws from elections, by reporting its
// directory as lost (KIP-858). Any controller, Kafka's too, then moves the leadership and does
// not elect it, and the metadata remembers that across restarts. The replica keeps following
// and can rejoin the ISR. It reports its real directory again when it has recovered, or when
// no other replica can lead.

const (
	// spacePollInterval is the time between two requests for the other brokers' free space.
	spacePollInterval = 2 * time.Second
	// withdrawalTimeout limits a request. The next round decides again instead of retrying.
	withdrawalTimeout = 2 * time.Second
)

// condition holds the facts that decide whether a replica should be electable.
type condition struct {
	withdrawn, damaged, full bool
	// stalls is set if the replica cannot append, and acks=all could do without it.
	stalls bool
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
	needed := len(c.alternatives) == 0 || !c.damaged && !c.full
	switch {
	case needed && c.withdrawn:
		return stepRestore
	case needed, c.withdrawn && !c.stalls:
		return stepNone
	case c.damaged, c.withdrawn: // repeating the report removes a replica from the ISR
		return stepWithdraw
	}
	return stepWithdrawIfSpace
}

func withdrawn(p *metadata.Partition, id protocol.NodeID) bool {
	return assignedDirectory(p, id) == protocol.LostDir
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
		b, ok := img.Broker(id)
		return !ok || b.Fenced || b.InControlledShutdown || withdrawn(p, id)
	})
}

// onlineReplica is a local replica as one round sees it.
type onlineReplica struct {
	*Partition
	condition
	disk       *storage.Log
	assignment *metadata.Partition
	// moving is set once a directory move has reported its destination.
	moving bool
}

func (p *Partition) online(img *metadata.Image) (onlineReplica, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.onlineLogLocked()
	assignment, ok := img.Partition(p.tp)
	if !ok || log == nil {
		return onlineReplica{}, false
	}
	damage := slices.DeleteFunc(log.Damage(), func(r storage.DamagedRange) bool { return r.Suspected })
	alternatives := slices.DeleteFunc(electable(img, assignment), func(id protocol.NodeID) bool { return id == p.local })
	if n := len(damage); len(alternatives) == 0 && n > 0 && damage[n-1].To > p.highWatermark && slices.Equal(assignment.ISR, []protocol.NodeID{p.local}) {
		// No follower can pass uncommitted damage and join the ISR. But the ELR has all committed records.
		alternatives = available(img, assignment, assignment.ELR)
	}
	return onlineReplica{p, condition{
		withdrawn:    withdrawn(assignment, p.local),
		damaged:      len(damage) > 0,
		full:         log.Dir().Full(),
		stalls:       p.appendFailed && slices.Contains(assignment.ISR, p.local) && len(assignment.ISR) > p.config.MinInSyncReplicas,
		alternatives: alternatives,
	}, log, assignment, p.move != nil && p.move.reported}, true
}

// updateWithdrawals takes the next step for each replica.
func (h *healer) updateWithdrawals(ctx context.Context, img *metadata.Image, replicas []onlineReplica) {
	dirs := map[partitionKey]protocol.UUID{}
	var full, leaderless []onlineReplica
	var count int64
	for _, r := range replicas {
		if r.withdrawn {
			count++
		}
		switch step := r.nextStep(); {
		case r.moving:
		case step == stepRestore:
			dirs[r.key()] = r.disk.Dir().ID()
		case step == stepWithdraw:
			dirs[r.key()] = protocol.LostDir
		case step == stepWithdrawIfSpace:
			full = append(full, r)
		case r.assignment.Leader == protocol.NoNode && slices.Contains(electable(img, r.assignment), r.local):
			leaderless = append(leaderless, r)
		}
	}
	if h.healing.withdrawn.Store(count); count > 0 || len(leaderless) > 0 {
		h.healing.unsettled.Store(true)
	}
	if len(full) > 0 && time.Since(h.spacePolled) >= spacePollInterval {
		maps.Copy(dirs, h.withSpaceElsewhere(ctx, full))
		h.spacePolled = time.Now()
	}
	h.report(ctx, dirs)
	if !h.startup.compares.Load() {
		h.elect(ctx, leaderless)
	}
}

// report sends the directories to the controller.
func (h *healer) report(ctx context.Context, dirs map[partitionKey]protocol.UUID) {
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	request, lost := map[partitionKey]protocol.UUID{}, 0
	for key, dir := range dirs {
		if request[key] = dir; dir == protocol.LostDir {
			lost++
		}
		if len(request) == maxAssignments {
			break
		}
	}
	if lost > 0 {
		h.log.Warn().Int("partitions", lost).Msg("withdrawing replicas from leader elections: they are damaged or their disk is full")
	}
	h.assign(ctx, request)
}

// elect requests elections, because Kafka's controllers and those of older releases hold none
// when a directory is restored.
func (h *healer) elect(ctx context.Context, replicas []onlineReplica) {
	if len(replicas) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	req := kmsg.NewPtrElectLeadersRequest()
	for topic, partitions := range byTopic(replicas[:min(len(replicas), maxAssignments)]) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: partitions})
	}
	result, err := h.cfg.ISR.Controller.Do(ctx, req)
	if resp, ok := result.(*kmsg.ElectLeadersResponse); ok && resp.ErrorCode != 0 {
		if code := protocol.Error(resp.ErrorCode); !h.denials.Check(h.log, kmsg.ElectLeaders, code) {
			err = code
		}
	}
	if err != nil {
		h.log.Warn().Err(err).Int("partitions", len(replicas)).Msg("cannot request leader elections")
	}
}

func byTopic(replicas []onlineReplica) map[string][]int32 {
	topics := map[string][]int32{}
	for _, r := range replicas {
		topics[r.tp.Topic] = append(topics[r.tp.Topic], r.tp.Partition)
	}
	return topics
}

// withSpaceElsewhere returns withdrawals for the replicas of which an alternative has space.
func (h *healer) withSpaceElsewhere(ctx context.Context, replicas []onlineReplica) map[partitionKey]protocol.UUID {
	byBroker := map[protocol.NodeID][]onlineReplica{}
	for _, r := range replicas {
		for _, id := range r.alternatives {
			byBroker[id] = append(byBroker[id], r)
		}
	}
	dirs := map[partitionKey]protocol.UUID{}
	var mu sync.Mutex // guards dirs
	var polls sync.WaitGroup
	for id, replicas := range byBroker {
		polls.Go(func() {
			hasSpace := h.pollSpace(ctx, id, replicas)
			mu.Lock()
			defer mu.Unlock()
			for _, r := range replicas {
				if hasSpace[r.tp] {
					dirs[r.key()] = protocol.LostDir
				}
			}
		})
	}
	polls.Wait()
	return dirs
}

// pollSpace returns the partitions for which another broker has space.
func (h *healer) pollSpace(ctx context.Context, id protocol.NodeID, replicas []onlineReplica) map[protocol.TopicPartition]bool {
	ctx, cancel := context.WithTimeout(ctx, withdrawalTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, partitions := range byTopic(replicas) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := h.cfg.Healing.Request(ctx, id, req)
	if err != nil {
		h.log.Debug().Err(err).Int32("replica", int32(id)).Msg("cannot ask a replica for its free space")
		return nil
	}
	described := resp.(*kmsg.DescribeLogDirsResponse)
	h.denials.Check(h.log, kmsg.DescribeLogDirs, protocol.Error(described.ErrorCode))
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
