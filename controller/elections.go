package controller

import (
	"slices"
	"sync/atomic"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// elections counts leader elections, and those that elected a replica from outside the ISR. As in
// Kafka, every controller counts the elections in the log, whether or not it is active. Those from
// before its startup are not counted.
type elections struct {
	all      atomic.Int64
	eligible atomic.Int64 // from the ELR, so no committed record can be missing (KIP-966)
	unclean  atomic.Int64 // elections that may have lost committed records
}

func (e *elections) publish(delta *metadata.Delta) {
	for change := range delta.ChangedTopics() {
		if change.Old == nil || change.New == nil {
			continue
		}
		for before, after := range change.Partitions() {
			switch {
			case before == nil || after == nil || after.Leader == protocol.NoNode || after.Leader == before.Leader:
				continue
			case after.UncleanEpoch > before.LeaderEpoch:
				e.unclean.Add(1)
			case slices.Contains(before.ELR, after.Leader):
				e.eligible.Add(1)
			}
			e.all.Add(1)
		}
	}
}

// Elections returns the number of partition leader elections that this controller has seen.
func (c *Controller) Elections() int64 { return c.elections.all.Load() }

// EligibleElections returns the number of those elections that chose an eligible leader replica.
func (c *Controller) EligibleElections() int64 { return c.elections.eligible.Load() }

// UncleanElections returns the number of those elections that may have lost records.
func (c *Controller) UncleanElections() int64 { return c.elections.unclean.Load() }
