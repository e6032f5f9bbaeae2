package coordinator

import (
	"context"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// Pause is a shard that handles one event, and then none for a while.
type Pause struct {
	Partition   int32
	LeaderEpoch protocol.LeaderEpoch
	// Call has the reply to the event.
	Call *Call

	shard   *shard
	event   any
	until   <-chan struct{}
	appends int64 // of the shard, before the event
}

// PauseAll hands every shard an event that writes no record, and pauses it until a channel is closed.
// The replies have no proof of leadership, so the caller must check LeaderEpoch against current metadata.
func (c *Coordinator) PauseAll(event any, until <-chan struct{}) (all []*Pause) {
	for _, s := range c.all() {
		p := &Pause{Partition: s.partition, LeaderEpoch: s.epoch, shard: s, event: event, until: until}
		p.Call = s.submit(proof.Event{Event: p, Level: proof.None})
		all = append(all, p)
	}
	return all
}

// Unchanged reports whether the shard has appended nothing since the event. Call it after the reply.
func (p *Pause) Unchanged() bool { return p.shard.appends.Load() == p.appends }

func (s *shard) pause(ctx context.Context, p *Pause, reply Outcome) {
	p.appends = s.appends.Load()
	s.follow(ctx, reply)
	s.flush()
	wait.Receive(ctx, p.until)
}
