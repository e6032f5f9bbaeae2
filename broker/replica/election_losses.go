package replica

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// ElectionLosses returns the unclean elections of the whole cluster that no operator has acknowledged.
// Those of internal topics come last. It takes no lock and reads no disk.
func (m *Manager) ElectionLosses() []logreport.Loss {
	var losses, internal []logreport.Loss
	for e := range allElections(m.image.Load()) {
		switch {
		case e.Acknowledged:
		case protocol.IsInternalTopic(e.topic.Name):
			internal = append(internal, e.loss(m.cfg.Node))
		default:
			losses = append(losses, e.loss(m.cfg.Node))
		}
	}
	return append(losses, internal...)
}

// IncludeTransactions lets a loss of a partition that this broker leads begin at the first transaction that was open at the
// election, and is not committed. Its intact records may be aborted, although their producer has committed them.
func (m *Manager) IncludeTransactions(loss *logreport.Loss) {
	topic, isKnown := m.image.Load().Topic(loss.Topic)
	if !isKnown || !loss.Leads {
		return
	}
	p, ok := m.Partition(topic.ID, loss.Partition)
	if !ok {
		return
	}
	p.mu.Lock()
	log := p.onlineLogLocked()
	p.mu.Unlock()
	if log == nil {
		return
	}
	first := loss.From
	if open := log.OpenTransactions(); len(open) > 0 {
		first = min(first, open[0].FirstOffset)
	}
	aborted, _ := log.AbortedTransactions(loss.From, loss.From+1) // Retention may have removed that offset.
	for _, t := range aborted {
		first = min(first, t.FirstOffset)
	}
	if loss.To == loss.From { // The end is unknown.
		loss.To = first
	}
	loss.From = first
}

// acknowledgementPoll is the time between two looks for an acknowledgement in the broker's metadata.
const acknowledgementPoll = 10 * time.Millisecond

// AcknowledgeElections acknowledges the ElectionLosses with the given paths, and returns them. It also
// returns those that were acknowledged before, because a client may ask each broker in turn.
func (m *Manager) AcknowledgeElections(ctx context.Context, paths []string) ([]logreport.Loss, error) {
	paths = slices.Sorted(slices.Values(paths))
	losses, updates := m.findElections(paths)
	if err := m.updateElections(ctx, updates); err != nil {
		return nil, fmt.Errorf("record the acknowledgement in the metadata: %w", err)
	}
	// The client's next list should not have them, but the controller's record counts even if it does.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for len(updates) > 0 && wait.Sleep(ctx, acknowledgementPoll) {
		_, updates = m.findElections(paths)
	}
	return losses, nil
}

// findElections returns the losses with the given paths, which are sorted, and the acknowledgements that they lack.
func (m *Manager) findElections(paths []string) (losses []logreport.Loss, updates []electionUpdate) {
	for e := range allElections(m.image.Load()) {
		loss := e.loss(m.cfg.Node)
		if _, wanted := slices.BinarySearch(paths, loss.Path); !wanted {
			continue
		}
		losses = append(losses, loss)
		if !e.Acknowledged {
			accepted := logreport.Election{LeaderEpoch: e.LeaderEpoch, From: e.From, Acknowledged: true}
			updates = append(updates, electionUpdate{partitionKey{e.topic.ID, e.partition.ID}, accepted})
		}
	}
	return losses, updates
}

// partitionElection is an unclean election with its partition.
type partitionElection struct {
	record.UncleanElection
	topic     *metadata.Topic
	partition *metadata.Partition
}

func allElections(img *metadata.Image) iter.Seq[partitionElection] {
	return func(yield func(partitionElection) bool) {
		for t := range img.Topics() {
			for p := range t.Partitions() {
				for _, e := range p.UncleanElections {
					if !yield(partitionElection{e, t, p}) {
						return
					}
				}
			}
		}
	}
}

func (e partitionElection) loss(local protocol.NodeID) logreport.Loss {
	loss := logreport.Loss{
		Topic:       e.topic.Name,
		Partition:   e.partition.ID,
		Reason:      e.Reason,
		Time:        time.UnixMilli(e.TimeMs).UTC(),
		Path:        fmt.Sprintf("election:%s:%d:%d", e.topic.ID, e.partition.ID, e.LeaderEpoch),
		LeaderEpoch: e.LeaderEpoch,
		Leads:       e.partition.Leader == local,
	}
	if e.From != record.UnknownOffset { // otherwise any record may be lost
		loss.From, loss.To = e.From, max(e.From, e.To)
	}
	return loss
}
