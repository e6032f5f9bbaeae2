package replica

import (
	"slices"

	"github.com/klamm/klamm/internal/base/assert"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// assertTransitionLocked checks that the epochs do not go back, and that the action fits the partition's next
// state (invariant 4).
func (p *Partition) assertTransitionLocked(after *metadata.Partition, act action) {
	if !assert.IsEnabled {
		return
	}
	switch before := p.state; {
	case after.LeaderEpoch < before.LeaderEpoch:
		assert.Failf("%s goes back from leader epoch %d to %d", p.tp, before.LeaderEpoch, after.LeaderEpoch)
	case after.PartitionEpoch < before.PartitionEpoch:
		assert.Failf("%s goes back from partition epoch %d to %d", p.tp, before.PartitionEpoch, after.PartitionEpoch)
	case act == actionUpdate && after.LeaderEpoch != before.LeaderEpoch:
		assert.Failf("%s keeps its role from leader epoch %d in leader epoch %d", p.tp, before.LeaderEpoch, after.LeaderEpoch)
	case act != actionUpdate && (act == actionLead) != (after.Leader == p.local):
		assert.Failf("broker %d is to %s %s, whose leader is %d", p.local, act, p.tp, after.Leader)
	}
}

// assertHighWatermarkLocked checks that the high watermark is within the log (invariant 3). During a rewrite, the
// log changes without mu.
func (p *Partition) assertHighWatermarkLocked() {
	if !assert.IsEnabled || p.log == nil || p.rewritten != nil {
		return
	}
	if leo := p.log.LEO(); p.highWatermark > leo {
		assert.Failf("%s has the high watermark %d, above its log end offset %d", p.tp, p.highWatermark, leo)
	}
}

// assertAdvanceLocked checks that a leader's high watermark has not gone back, and that it has risen only over
// records that the whole maximal ISR has (invariant 3).
func (p *Partition) assertAdvanceLocked(previous int64) {
	if !assert.IsEnabled || p.highWatermark == previous {
		return
	}
	if p.highWatermark < previous {
		assert.Failf("the high watermark of %s goes back from %d to %d", p.tp, previous, p.highWatermark)
	}
	p.assertHighWatermarkLocked()
	for _, f := range p.leading.followers {
		isMember := slices.Contains(p.state.ISR, f.id) || slices.Contains(p.isr.proposed, f.id)
		if isMember && f.leo < p.highWatermark {
			assert.Failf("the high watermark of %s rises to %d, but broker %d of its maximal ISR is at %d", p.tp, p.highWatermark, f.id, f.leo)
		}
	}
}

// assertProposalLocked checks that a new proposal has the leader, and only assigned replicas. A member that it adds
// must have every record that may be committed, because the controller can elect that member.
func (p *Partition) assertProposalLocked(isr []protocol.NodeID) {
	if !assert.IsEnabled {
		return
	}
	followers, required := 0, max(p.highWatermark, p.leading.epochStart)
	for _, f := range p.leading.followers {
		if !slices.Contains(isr, f.id) {
			continue
		}
		followers++
		if !slices.Contains(p.state.ISR, f.id) && f.leo < required {
			assert.Failf("%s proposes broker %d for its ISR, which is at offset %d of %d", p.tp, f.id, f.leo, required)
		}
	}
	if !slices.Contains(isr, p.local) || len(isr) != followers+1 {
		assert.Failf("%s with the replicas %v and the leader %d proposes the ISR %v", p.tp, p.state.Replicas, p.local, isr)
	}
}
