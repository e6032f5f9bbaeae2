package share

import (
	"context"

	"github.com/klamm/klamm/broker/internal/sharestate"
)

// Summary is what a share coordinator has stored of a share partition's progress. Either
// number may be sharestate.Unset.
type Summary struct {
	StartOffset int64
	// Complete counts the offsets from StartOffset on that are in a terminal state.
	Complete int32
	Err      error
}

// Summaries returns one summary for each share partition. Unlike Progress, it asks no leader.
func (s *Service) Summaries(ctx context.Context, keys []sharestate.Key) []Summary {
	requests := make([]sharestate.Request, len(keys))
	for i, key := range keys {
		requests[i] = sharestate.Request{Operation: sharestate.ReadSummary, Key: key}
	}
	summaries := make([]Summary, len(keys))
	for i, r := range s.do(ctx, requests...) {
		summaries[i] = Summary{StartOffset: r.StartOffset, Complete: r.Complete, Err: r.err}
	}
	return summaries
}
