package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// The controller describes each unclean election in the metadata. A leader adds the first offset of the
// new epoch where the controller could not know it, and any broker passes on an operator's acknowledgement.

// UncleanElections returns the unclean elections of a partition that this broker leads. Where the
// metadata lacks a first offset, it is from the log.
func (m *Manager) UncleanElections(p *Partition) (elections []logreport.Election) {
	for _, e := range m.image.Load().UncleanElections(p.tp) {
		if e.From == record.UnknownOffset {
			e.From = p.firstOffsetOf(e.LeaderEpoch)
		}
		elections = append(elections, logreport.Election{LeaderEpoch: e.LeaderEpoch, From: e.From})
	}
	return elections
}

// firstOffsetOf returns where a leader epoch begins, or record.UnknownOffset unless this replica serves as the leader.
func (p *Partition) firstOffsetOf(epoch protocol.LeaderEpoch) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.checkRoleLocked(-1) != nil || epoch > p.state.LeaderEpoch:
		return record.UnknownOffset
	case epoch == p.state.LeaderEpoch:
		return p.leading.epochStart
	}
	_, end := p.log.EndOffsetFor(epoch - 1)
	return max(end, p.log.LogStartOffset())
}

// epochReports holds the leaders whose metadata lacks the first offset of an election.
type epochReports struct {
	wake    chan struct{} // size 1: one round reports all
	pending partitionSet[struct{}]
}

func lacksFirstOffset(e record.UncleanElection) bool { return e.From == record.UnknownOffset }

// follow adds or removes a replica by its new metadata, which is nil if it has left this broker.
func (r *epochReports) follow(p *Partition, after *metadata.Partition) {
	if after == nil || after.Leader != p.local || !slices.ContainsFunc(after.UncleanElections, lacksFirstOffset) {
		r.pending.remove(p)
	} else if r.pending.add(p, struct{}{}) {
		wait.Signal(r.wake)
	}
}

// The backoff of a report that the metadata does not show yet. A tiered leader first reads its bucket.
const (
	minEpochReportBackoff = 100 * time.Millisecond
	maxEpochReportBackoff = 5 * time.Second
)

func (m *Manager) runEpochReports(ctx context.Context) {
	for wait.Receive(ctx, m.epochReports.wake) {
		backoff := wait.NewBackoff(minEpochReportBackoff, maxEpochReportBackoff)
		for running := true; running && !m.epochReports.pending.isEmpty(); running = backoff.Sleep(ctx) {
			if err := m.updateElections(ctx, m.unreportedEpochs()); err != nil {
				m.log.Debug().Err(err).Msg("cannot report where the epochs of unclean elections begin; retrying")
			}
		}
	}
}

func (m *Manager) unreportedEpochs() (updates []electionUpdate) {
	for _, p := range sortedPartitions(m.epochReports.pending.all()) {
		for _, e := range m.image.Load().UncleanElections(p.tp) {
			if from := p.firstOffsetOf(e.LeaderEpoch); lacksFirstOffset(e) && from != record.UnknownOffset {
				updates = append(updates, electionUpdate{p.key(), logreport.Election{LeaderEpoch: e.LeaderEpoch, From: from}})
			}
		}
	}
	return updates
}

// electionUpdate completes the record of one election.
type electionUpdate struct {
	partitionKey
	logreport.Election
}

// updateElections has the controller record updates.
func (m *Manager) updateElections(ctx context.Context, updates []electionUpdate) error {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	for chunk := range slices.Chunk(updates, maxProposals) {
		req := kmsg.NewPtrAlterPartitionRequest()
		req.BrokerID, req.BrokerEpoch = int32(m.cfg.Node), int64(m.cfg.ISR.Epoch())
		for _, u := range chunk {
			// With this partition epoch, a controller that ignores the tagged field changes nothing.
			p := kmsg.NewAlterPartitionRequestTopicPartition()
			p.Partition, p.PartitionEpoch = u.partition, wire.ConfirmLeaderEpoch
			logreport.TagElections(&p.UnknownTags, []logreport.Election{u.Election})
			req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{
				TopicID:    u.topic,
				Partitions: []kmsg.AlterPartitionRequestTopicPartition{p},
			})
		}
		resp, err := m.cfg.ISR.Controller.Do(ctx, req)
		if err == nil {
			err = updateError(resp.(*kmsg.AlterPartitionResponse))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func updateError(resp *kmsg.AlterPartitionResponse) error {
	if resp.ErrorCode != 0 {
		return protocol.Error(resp.ErrorCode)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch code := protocol.Error(p.ErrorCode); code {
			case protocol.None, protocol.ErrUnknownTopicID:
			case protocol.ErrFencedLeaderEpoch:
				return fmt.Errorf("the active controller is Kafka's or of an earlier release; upgrade it first: %w", protocol.ErrUnsupportedVersion)
			default:
				return code
			}
		}
	}
	return nil
}
