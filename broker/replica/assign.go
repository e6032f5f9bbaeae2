package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The store chooses a log's directory if the metadata names none, or names one that is gone because
// its disk was replaced. The broker must report that choice, because the controller does not elect
// a replica in a directory that its broker lacks (KIP-858).

const (
	// maxAssignments limits the partitions in one request.
	maxAssignments = 2000
	// assignmentRetry is the backoff after a failed request.
	assignmentRetry = 500 * time.Millisecond
)

// assignments queues the directory assignments to report to the controller.
type assignments struct {
	// wake has size 1, and holds a token while pending is not empty.
	wake chan struct{}

	mu      sync.Mutex // a leaf
	pending map[partitionKey]protocol.UUID
}

// add queues assignments that differ from the metadata.
func (a *assignments) add(wanted map[partitionKey]protocol.UUID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.Copy(a.pending, wanted)
	a.wakeLocked()
}

// requeue queues failed assignments again, unless newer ones were added meanwhile.
func (a *assignments) requeue(retry map[partitionKey]protocol.UUID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, dir := range retry {
		if _, ok := a.pending[key]; !ok {
			a.pending[key] = dir
		}
	}
	a.wakeLocked()
}

func (a *assignments) wakeLocked() {
	if len(a.pending) > 0 {
		wait.Signal(a.wake)
	}
}

// take removes the assignments for one request, and signals wake if more remain.
func (a *assignments) take() map[partitionKey]protocol.UUID {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make(map[partitionKey]protocol.UUID)
	for key, dir := range a.pending {
		if len(out) == maxAssignments {
			a.wakeLocked()
			break
		}
		out[key] = dir
		delete(a.pending, key)
	}
	return out
}

// compareDirectories queues the replicas of a plan whose directory differs from the metadata.
func (m *Manager) compareDirectories(plan plan, img *metadata.Image) {
	if !img.Level().HasDirectories() {
		return
	}
	for _, s := range plan.changed {
		named := assignedDirectory(s.after, m.cfg.Node)
		// RunHealing decides when a withdrawal ends.
		isWithdrawn := named == protocol.LostDir && m.isHealing()
		if isWithdrawn || s.after.Leader == protocol.NoNode {
			m.repairs.Recheck()
		}
		if !isWithdrawn {
			s.partition.compareDirectory(named, &m.assignments)
		}
	}
}

// RunAssignments reports the replicas' directories to the controller until ctx ends.
func (m *Manager) RunAssignments(ctx context.Context) error {
	for wait.Receive(ctx, m.assignments.wake) {
		if retry := m.assign(ctx, m.assignments.take()); len(retry) > 0 {
			if !wait.Sleep(ctx, assignmentRetry) {
				break
			}
			m.assignments.requeue(retry)
		}
	}
	return nil
}

// assign sends one AssignReplicasToDirs request, and returns the assignments to retry.
func (m *Manager) assign(ctx context.Context, wanted map[partitionKey]protocol.UUID) (retry map[partitionKey]protocol.UUID) {
	if len(wanted) == 0 || m.proposer.cfg.Controller == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	result, err := m.proposer.cfg.Controller.Do(ctx, assignReplicas(m.cfg.Node, m.proposer.cfg.Epoch(), wanted))
	resp, ok := result.(*kmsg.AssignReplicasToDirsResponse)
	if err == nil && ok && resp.ErrorCode != 0 {
		err = protocol.Error(resp.ErrorCode)
	}
	if err != nil || !ok {
		failure.Warn(ctx, m.log).Err(err).Int("partitions", len(wanted)).Msg("cannot report replica directory assignments to the controller")
		return wanted
	}
	retry = make(map[partitionKey]protocol.UUID)
	for _, d := range resp.Directories {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				switch protocol.Error(p.ErrorCode) {
				case protocol.None:
					m.assignmentAcknowledged(partitionKey{t.TopicID, p.Partition}, d.ID)
				case protocol.ErrUnknownTopicID, protocol.ErrUnknownTopicOrPartition, protocol.ErrNotLeaderForPartition:
					// The replica no longer exists.
				default:
					key := partitionKey{t.TopicID, p.Partition}
					if dir, sent := wanted[key]; sent {
						retry[key] = dir
					}
				}
			}
		}
	}
	m.log.Info().Int("partitions", len(wanted)-len(retry)).Msg("reported replica directory assignments to the controller")
	return retry
}

func assignReplicas(
	node protocol.NodeID, epoch protocol.BrokerEpoch, wanted map[partitionKey]protocol.UUID,
) *kmsg.AssignReplicasToDirsRequest {
	byTopic := make(map[protocol.UUID]map[protocol.UUID][]int32) // by directory
	for key, dir := range wanted {
		if byTopic[dir] == nil {
			byTopic[dir] = make(map[protocol.UUID][]int32)
		}
		byTopic[dir][key.topic] = append(byTopic[dir][key.topic], key.partition)
	}
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = int32(node), int64(epoch)
	for dir, topics := range byTopic {
		d := kmsg.AssignReplicasToDirsRequestDirectory{ID: dir}
		for id, partitions := range topics {
			t := kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: id}
			slices.Sort(partitions)
			for _, partition := range partitions {
				t.Partitions = append(t.Partitions, kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: partition})
			}
			d.Topics = append(d.Topics, t)
		}
		req.Directories = append(req.Directories, d)
	}
	return req
}
