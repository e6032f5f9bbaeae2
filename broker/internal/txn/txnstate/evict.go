package txnstate

import (
	"cmp"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
)

// recentFor is how long after its last use an ID can be protected as one of the most recent.
const recentFor = 24 * time.Hour

// The events with which a broker makes room. Its machines share the memory, so it asks them all
// for their idle IDs, and then has them all apply one decision.
type (
	// ListIdle has an []Idle as its reply, with every ID that has no open transaction.
	ListIdle struct{}
	// Evict expires the idle IDs that were last used at or before a time. The reply is nil.
	Evict struct {
		// EmptyMs applies to IDs in the state Empty, and CompleteMs to the others.
		EmptyMs, CompleteMs int64
	}
)

// Idle describes an ID without an open transaction.
type Idle struct {
	updateMs int64
	bytes    int32
	empty    bool
}

func (m *Machine) listIdle() []Idle {
	idle := make([]Idle, 0, len(m.transactions))
	for id, x := range m.transactions {
		if !x.state.Open() {
			idle = append(idle, Idle{x.updateMs, int32(x.size(id)), x.state == Empty})
		}
	}
	return idle
}

// PlanEviction chooses the IDs that have been idle for longest, until the memory's excess is gone.
//
// A quarter of the limit is kept for the most recent IDs that have completed a transaction, whose
// clients may repeat the commit or begin the next. Another is kept for those that were only
// initialized. So a flood of one sort does not displace the other.
func PlanEviction(now time.Time, idle []Idle, memory *statelimit.Memory) Evict {
	slices.SortFunc(idle, func(a, b Idle) int { return cmp.Compare(a.updateMs, b.updateMs) })
	type class struct{ bytes, cutoffMs int64 }
	empty, complete := class{cutoffMs: -1}, class{cutoffMs: -1}
	classOf := func(id Idle) *class {
		if id.empty {
			return &empty
		}
		return &complete
	}
	for _, id := range idle {
		classOf(id).bytes += int64(id.bytes)
	}
	excess, recentMs := memory.Excess(), now.Add(-recentFor).UnixMilli()
	for i := 0; i < len(idle) && excess > 0; i++ {
		id, c := idle[i], classOf(idle[i])
		if c.bytes -= int64(id.bytes); c.bytes >= memory.Limit()/4 || id.updateMs < recentMs {
			c.cutoffMs, excess = id.updateMs, excess-int64(id.bytes)
		}
	}
	return Evict{EmptyMs: empty.cutoffMs, CompleteMs: complete.cutoffMs}
}

// tombstones removes the IDs that e covers, by replay.
func (m *Machine) tombstones(e Evict) coordinator.Outcome {
	out := coordinator.Outcome{Split: true}
	for _, id := range m.sortedIDs(func(x *transaction) bool {
		return (x.state == Empty && x.updateMs <= e.EmptyMs) || (x.state != Empty && !x.state.Open() && x.updateMs <= e.CompleteMs)
	}) {
		out.Records = append(out.Records, coordinator.Record{Key: recordKey(id)})
	}
	return out
}
