package console

import (
	"context"

	"github.com/klamm/klamm/admin"
)

type overviewPage struct {
	*admin.Health
	BrokersUp int
	Impaired  paged[impairedPartition]
	// Moves are the first reassignments in progress.
	Moves        []admin.Reassignment
	MoveProblems []string
}

type impairedPartition struct{ Name, State, Tone string }

func (c *Console) overview(ctx context.Context, q query) (any, error) {
	h, err := c.cfg.Cluster.Health(ctx)
	if err != nil {
		return nil, err
	}
	p := overviewPage{Health: h}
	for _, b := range h.Brokers {
		if !b.Fenced {
			p.BrokersUp++
		}
	}
	var impaired []impairedPartition
	add := func(names []string, state, tone string) {
		for _, name := range names {
			impaired = append(impaired, impairedPartition{name, state, tone})
		}
	}
	add(h.Offline, "offline", "bad")
	add(h.UnderMinISR, "under min ISR", "bad")
	add(h.UnderReplicated, "under-replicated", "warn")
	p.Impaired = paginate(q, impaired)
	if h.Reassigning > 0 {
		if moves, err := c.cfg.Cluster.Reassignments(ctx); err != nil {
			p.MoveProblems = []string{err.Error()}
		} else {
			p.Moves, p.MoveProblems = moves.Partitions[:min(len(moves.Partitions), pageRows)], moves.Problems
		}
	}
	return p, nil
}
