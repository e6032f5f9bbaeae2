package txn

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/wire/problem"
)

// Memory returns how much of its limit the coordinator uses.
func (s *Service) Memory() problem.Usage { return s.shards.Memory() }

// idleIDEvictor returns the function that expires transactional IDs early. A shard that is loading
// or cannot write keeps its own.
func (s *Service) idleIDEvictor(memory *statelimit.Memory) func(context.Context, *coordinator.Coordinator) {
	return func(ctx context.Context, shards *coordinator.Coordinator) {
		if !memory.Crowded() {
			return
		}
		var idle []txnstate.Idle
		for _, call := range shards.SubmitAll(txnstate.ListIdle{}) {
			answer, _ := call.Wait(ctx)
			ofShard, _ := answer.([]txnstate.Idle)
			idle = append(idle, ofShard...)
		}
		now := time.Now()
		plan := txnstate.PlanEviction(now, idle, memory)
		newest := max(plan.EmptyMs, plan.CompleteMs)
		if newest < 0 {
			return
		}
		s.log.Warn().EmbedObject(memory).Dur("idle_for", now.Sub(time.UnixMilli(newest))).
			Msg("expiring idle transactional IDs early at the memory limit for transactions; reuse transactional IDs or give the broker more memory")
		for _, call := range shards.SubmitAll(plan) {
			_, _ = call.Wait(ctx) // the shard logs a failed append
		}
	}
}
