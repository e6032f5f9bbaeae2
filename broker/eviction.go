package broker

import (
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// IsEvicted reports whether the active controller keeps a broker out of an ISR with this many members, if that
// ISR has its minimum.
func (b *Broker) IsEvicted(id protocol.NodeID, inSync int) bool {
	h := b.heartbeater.Load()
	return h != nil && h.verdict.Load().Excludes(id, inSync)
}

// Eviction returns the evidence for which this broker is evicted, or "". isReplaced is set if it leads no partition,
// which its own metadata may not say yet.
func (b *Broker) Eviction() (cause string, isReplaced bool) {
	verdict := b.Verdict()
	return verdict.Cause, verdict.IsReplaced
}

// Verdict returns what the last response of the active controller said about evictions.
func (b *Broker) Verdict() liveness.Verdict {
	if h := b.heartbeater.Load(); h != nil {
		return *h.verdict.Load()
	}
	return liveness.Verdict{}
}
