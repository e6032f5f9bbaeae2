package txn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// Stats is what an operator watches of transactions. Counts are since the start.
type Stats struct {
	// IDs counts the transactional IDs that this broker coordinates, by state.
	IDs map[string]int
	// CompletionRetries counts the transactions whose Complete record could not be appended,
	// and DelayedMarkers the markers that wait for a leader or a retry.
	CompletionRetries, DelayedMarkers int
	// Loads counts the partitions of __transaction_state that were loaded.
	Loads                 int
	LoadTime, LongestLoad time.Duration

	Verifications, VerificationFailures int64
	VerificationTime                    time.Duration
	// Late holds the partitions with a hanging transaction, and Resolved counts those that
	// this broker has ended.
	Late     []protocol.TopicPartition
	Resolved int64
}

type counters struct {
	verifications, verificationFailures, verificationNanos, resolved atomic.Int64

	mu                    sync.Mutex
	loads                 int
	loadTime, longestLoad time.Duration
}

func (c *counters) verified(took time.Duration) {
	c.verifications.Add(1)
	c.verificationNanos.Add(int64(took))
}

func (c *counters) loaded(took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loads, c.loadTime, c.longestLoad = c.loads+1, c.loadTime+took, max(c.longestLoad, took)
}

// Stats returns the current numbers. It omits the shards that are loading.
func (s *Service) Stats(ctx context.Context) Stats {
	c := &s.counters
	stats := Stats{
		IDs: make(map[string]int), Verifications: c.verifications.Load(), VerificationFailures: c.verificationFailures.Load(),
		VerificationTime: time.Duration(c.verificationNanos.Load()), Resolved: c.resolved.Load(),
	}
	c.mu.Lock()
	stats.Loads, stats.LoadTime, stats.LongestLoad = c.loads, c.loadTime, c.longestLoad
	c.mu.Unlock()
	s.markers.mu.Lock()
	stats.DelayedMarkers = len(s.markers.delayed)
	s.markers.mu.Unlock()
	if late := s.overdue.late.Load(); late != nil {
		stats.Late = *late
	}
	for state := txnstate.Empty; state <= txnstate.CompleteAbort; state++ {
		stats.IDs[state.String()] = 0
	}
	for _, call := range s.shards.SubmitAll(txnstate.Count{}) {
		answer, _ := call.Wait(ctx)
		census, _ := answer.(txnstate.Census)
		stats.CompletionRetries += census.CompletionRetries
		for state, n := range census.ByState {
			stats.IDs[state.String()] += n
		}
	}
	return stats
}
