package decide

import (
	"slices"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Eviction is the result of Evict.
type Eviction struct {
	Records []record.Record
	// More is set if there were too many partitions for one decision.
	More bool
	// Kept counts the partitions that need the broker.
	Kept int
	// Fenced is set if the records also fence the broker.
	Fenced bool
}

// Evict removes a broker from the partitions that can do without it, before its session has
// expired. The evidence may be wrong, so each of them keeps min.insync.replicas and a leader
// from its ISR. With fence, a broker that no partition needs is also fenced.
func Evict(img *metadata.Image, id protocol.NodeID, why string, fence bool, env Env) Eviction {
	b, ok := img.Broker(id)
	if !ok || b.Fenced {
		return Eviction{}
	}
	cache := activeRules(img, env, id)
	var e Eviction
	var led, followed []hosted
	for t, p := range img.PartitionsOn(id) {
		switch {
		case !hasToLeave(p, id, false):
		case needs(p, id, cache.of(t)):
			e.Kept++
		case p.Leader == id:
			led = append(led, hosted{t, p})
		default:
			followed = append(followed, hosted{t, p})
		}
	}
	leaving := append(led, followed...)
	if e.More = len(leaving) > env.maxPartitions(); e.More {
		leaving = leaving[:env.maxPartitions()]
	}
	e.Records = leaveISRsOf(img, env, id, leaving)
	if e.Fenced = fence && !e.More && e.Kept == 0; e.Fenced {
		e.Records = append(e.Records, fencing(b, 1))
	}
	because(e.Records, ofBroker(id, why))
	return e
}

// needs reports whether a partition would lack in-sync replicas or a leader without a broker.
func needs(p *metadata.Partition, id protocol.NodeID, r rules) bool {
	want, isr := targetOf(p), clusterstate.Without(p.ISR, id)
	return !want.commits(isr, r) || !slices.ContainsFunc(isr, func(other protocol.NodeID) bool {
		return r.mayLead(other, want.directory(p, other))
	})
}
