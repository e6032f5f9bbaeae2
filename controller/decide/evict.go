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
// is running, so it follows another leader in the partitions that need it only for their ISR. If its peers
// cannot reach it, it also hands over to an eligible leader replica where it is alone in the ISR.
func Evict(img *metadata.Image, id protocol.NodeID, why string, fence bool, env Env) Eviction {
	b, ok := img.Broker(id)
	if !ok || b.Fenced {
		return Eviction{}
	}
	cache := activeRules(img, withBrokersMinISR(img, env), id)
	isUnreachable := !fence && slices.Contains(env.evictions().Unreachable, id)
	type step struct {
		hosted
		staysInISR bool
	}
	var e Eviction
	var led, followed []step
	for t, p := range img.PartitionsOn(id) {
		if !hasToLeave(p, id, false) {
			continue
		}
		h, r := hosted{t, p}, cache.of(t)
		switch {
		case isUnreachable && len(p.ISR) == 1 && hasSuccessor(p, p.ELR, id, r):
			// The partition commits nothing, and no follower can return to this leader's ISR.
			led = append(led, step{hosted: h})
		case needs(p, id, r) || !fence && env.evictions().IsSecondCopy(id, len(p.ISR)-1):
			e.Kept++
			if !fence && p.Leader == id && hasSuccessor(p, p.ISR, id, r) {
				led = append(led, step{hosted: h, staysInISR: true})
			}
		case p.Leader == id:
			led = append(led, step{hosted: h})
		default:
			followed = append(followed, step{hosted: h})
		}
	}
	steps := append(led, followed...)
	if e.More = len(steps) > env.maxPartitions(); e.More {
		steps = steps[:env.maxPartitions()]
	}
	for _, s := range steps {
		want := targetOf(s.partition)
		if !s.staysInISR {
			want.isr = clusterstate.Without(want.isr, id)
		}
		if rec := partitionChange(s.topic.ID, s.partition, want, cache.of(s.topic)); rec != nil {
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
	return !want.commits(clusterstate.Without(p.ISR, id), r) || !hasSuccessor(p, p.ISR, id, r)
}

// hasSuccessor reports whether another of the candidates may lead, and is not evicted itself.
func hasSuccessor(p *metadata.Partition, candidates []protocol.NodeID, id protocol.NodeID, r rules) bool {
	want := targetOf(p)
	return slices.ContainsFunc(candidates, func(other protocol.NodeID) bool {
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
