package decide

import (
	"slices"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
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
// from its ISR. With fence, a broker that no partition needs is also fenced. Without it the broker
// is running, so it follows another leader in the partitions that need it only for their ISR.
func Evict(img *metadata.Image, id protocol.NodeID, why string, fence bool, env Env) Eviction {
	b, ok := img.Broker(id)
	if !ok || b.Fenced {
		return Eviction{}
	}
	cache := activeRules(img, withBrokersMinISR(img, env), id)
	isKept := func(h hosted) bool {
		return needs(h.partition, id, cache.of(h.topic)) || !fence && env.evictions().IsSecondCopy(id, len(h.partition.ISR)-1)
	}
	var e Eviction
	var led, followed []hosted
	for t, p := range img.PartitionsOn(id) {
		switch {
		case !hasToLeave(p, id, false):
		case isKept(hosted{t, p}):
			e.Kept++
			if !fence && p.Leader == id && hasSuccessor(p, id, cache.of(t)) {
				led = append(led, hosted{t, p})
			}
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
	for _, h := range leaving {
		want := targetOf(h.partition)
		if !isKept(h) {
			want.isr = clusterstate.Without(want.isr, id)
		}
		if rec := partitionChange(h.topic.ID, h.partition, want, cache.of(h.topic)); rec != nil {
			e.Records = append(e.Records, rec)
		}
	}
	if e.Fenced = fence && !e.More && e.Kept == 0; e.Fenced {
		e.Records = append(e.Records, fencing(b, 1))
	}
	because(e.Records, ofBroker(id, why))
	return e
}

// withBrokersMinISR returns env with the highest min.insync.replicas of any broker's file. Without eligible leader
// replicas no default is stored, so each leader applies its own file, which the controller's file may not match.
func withBrokersMinISR(img *metadata.Image, env Env) Env {
	highest, own := config.Layers{Static: env.Static}.BrokerInt(minISRKey), env.Static
	for b := range img.Brokers() {
		settings, _ := staticconfig.Of(b.Features)
		highest = max(highest, config.Layers{Static: config.FromMap(settings)}.BrokerInt(minISRKey))
	}
	env.Static = func(key string) (string, bool) {
		if key == minISRKey {
			return strconv.FormatInt(highest, 10), true
		}
		if own == nil {
			return "", false
		}
		return own(key)
	}
	return env
}

// needs reports whether a partition would lack in-sync replicas or a leader without a broker.
func needs(p *metadata.Partition, id protocol.NodeID, r rules) bool {
	want := targetOf(p)
	return !want.commits(clusterstate.Without(p.ISR, id), r) || !hasSuccessor(p, id, r)
}

// hasSuccessor reports whether another member of the ISR may lead, and is not evicted itself.
func hasSuccessor(p *metadata.Partition, id protocol.NodeID, r rules) bool {
	want := targetOf(p)
	return slices.ContainsFunc(p.ISR, func(other protocol.NodeID) bool {
		return other != id && !slices.Contains(r.evicted, other) && r.mayLead(other, want.directory(p, other))
	})
}

// readmission reports whether a proposal adds an evicted broker to an ISR that commits records without it.
type readmission func(t *metadata.Topic, p *metadata.Partition, want target) (isNeedless bool)

func checkReadmission(img *metadata.Image, env Env) readmission {
	evictions := env.evictions()
	if len(evictions.Evicted) > 0 {
		env = withBrokersMinISR(img, env)
	}
	return func(t *metadata.Topic, p *metadata.Partition, want target) bool {
		return slices.ContainsFunc(want.isr, func(id protocol.NodeID) bool {
			if slices.Contains(p.ISR, id) || !evictions.Excludes(id, len(want.isr)-1) {
				return false
			}
			r := rules{minISR: int(topicValue(img, env, t.Name, minISRKey).Int)}
			return want.commits(p.ISR, r) && want.commits(clusterstate.Without(want.isr, id), r)
		})
	}
}
