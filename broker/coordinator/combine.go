package coordinator

import (
	"context"
	"time"
)

// Combiner is a Machine whose most frequent writes can share a batch. Queued events that
// combine are all handled before their records are appended and replayed.
type Combiner interface {
	// Combines reports whether an event's outcome has only Records, Replies and Timers, and does
	// not depend on the records of other such events.
	Combines(event any) bool
}

// maxCombinedBytes limits a combined batch. Larger ones would save little, and the machine's
// memory limit does not see the records in it yet.
const maxCombinedBytes = 64 << 10

// combined collects outcomes for one batch.
type combined struct {
	Outcome
	bytes int
}

// handle decides about queued events in order.
func (s *shard) handle(ctx context.Context, queue []queued) {
	combiner, _ := s.machine.(Combiner)
	var batch combined
	flush := func() {
		if len(batch.Records) > 0 {
			s.follow(ctx, batch.Outcome)
			batch = combined{}
		}
	}
	for i, q := range queue {
		queue[i] = queued{} // the result of a call that nobody awaits must not stay until the last event
		if q.call != nil {
			s.pending[q.token] = q.call
		}
		switch event := q.event.(type) {
		case *proofRound:
			s.endRound(event)
			continue
		case takeCensus:
			s.takeCensus(event)
			continue
		case checkPlacement:
			s.checkPlacement(event)
			continue
		case *Pause:
			flush()
			s.prove(ctx) // earlier calls should not wait for the end of the pause
			s.pause(ctx, event, s.machine.Handle(time.Now(), q.token, event.event))
			continue
		}
		combines := combiner != nil && combiner.Combines(q.event)
		if !combines {
			flush()
		}
		o := s.machine.Handle(time.Now(), q.token, q.event)
		if !combines || len(o.Records) == 0 {
			s.follow(ctx, o)
			continue
		}
		bytes := 0
		for _, r := range o.Records {
			bytes += recordRoom + len(r.Key) + len(r.Value)
		}
		// An outcome that is too large fails alone.
		if batch.bytes+bytes > min(maxCombinedBytes, s.replica.Config().MaxMessageBytes-recordRoom) {
			flush()
		}
		batch = combined{batch.And(o), batch.bytes + bytes}
	}
	flush()
}
