package txn

import (
	"context"
	"fmt"
	"slices"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// Hold is a time in which this broker's coordinators begin and decide no transaction.
type Hold struct {
	// Committing are the producers in PrepareCommit. Some of their partitions may lack the marker.
	Committing []int64

	pauses []*coordinator.Pause
}

// Hold pauses the coordinators until a channel is closed. It returns once their state is committed.
func (s *Service) Hold(ctx context.Context, until <-chan struct{}) (Hold, error) {
	h := Hold{pauses: s.shards.PauseAll(txnstate.ListCommitting{}, until)}
	for _, p := range h.pauses {
		producers, err := p.Call.Wait(ctx)
		if err != nil {
			return Hold{}, fmt.Errorf("hold the transactions of %s-%d: %w", protocol.TransactionStateTopic, p.Partition, err)
		}
		h.Committing = append(h.Committing, producers.([]int64)...)
	}
	return h, nil
}

// Covers reports whether a coordinator still has the state in which it was paused.
func (h Hold) Covers(partition int32, epoch protocol.LeaderEpoch) bool {
	return slices.ContainsFunc(h.pauses, func(p *coordinator.Pause) bool {
		return p.Partition == partition && p.LeaderEpoch == epoch && p.Unchanged()
	})
}
