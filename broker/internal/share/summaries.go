package share

import (
	"context"
	"sync"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/protocol"
)

// Summary is what a share coordinator has stored of a share partition's progress. StartOffset
// and Complete may be sharestate.Unset.
type Summary struct {
	StartOffset int64
	LeaderEpoch protocol.LeaderEpoch
	// Complete counts the offsets from StartOffset on that are in a terminal state.
	Complete int32
	Err      error
}

// Summaries returns one summary for each share partition. Unlike Progress, it asks no leader.
func (s *Service) Summaries(ctx context.Context, keys []sharestate.Key) []Summary {
	byBroker := make(map[protocol.NodeID][]int)
	for i, key := range keys {
		_, broker := s.coordinatorOf(key)
		byBroker[broker] = append(byBroker[broker], i)
	}
	summaries := make([]Summary, len(keys))
	var asking sync.WaitGroup
	for _, indexes := range byBroker { // separately, so that a silent broker costs only its own keys
		asking.Go(func() {
			requests := make([]sharestate.Request, len(indexes))
			for n, i := range indexes {
				requests[n] = sharestate.Request{Operation: sharestate.ReadSummary, Key: keys[i]}
			}
			for n, r := range s.do(ctx, requests...) {
				summaries[indexes[n]] = Summary{StartOffset: r.StartOffset, LeaderEpoch: r.LeaderEpoch, Complete: r.Complete, Err: r.err}
			}
		})
	}
	asking.Wait()
	return summaries
}
