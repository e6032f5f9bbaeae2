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
// expired. The evidence may be wrong, so each of them keeps its acknowledged records and
// min.insync.replicas. With fence, a broker that no partition needs is also fenced. Without it the broker
// is running, so it follows another leader in the partitions that need it only for their ISR.
func Evict(img *metadata.Image, id protocol.NodeID, why string, fence bool, env Env) Eviction {
	b, ok := img.Broker(id)
	if !ok || b.Fenced {
		return Eviction{}
	}
	cache := activeRules(img, withBrokersMinISR(img, env), id)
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
		r := cache.of(t)
		leader := successor(p, id, r)
		isNeeded := leader == protocol.NoNode || needsInISR(targetOf(p), leader, id, r)
		handsOverToELR := !fence && mayHandOverToELR(p, id, r, env)
		staysInISR := isNeeded && !handsOverToELR
		if staysInISR {
			e.Kept++
			// A silent broker that stays in the ISR would stall another leader too.
			becomesFollower := !fence && p.Leader == id && leader != protocol.NoNode
			if !becomesFollower {
				continue
			}
		}
		s := step{hosted{t, p}, staysInISR}
		if p.Leader == id {
			led = append(led, s)
		} else {
			followed = append(followed, s)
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

// needsInISR reports whether the target's ISR needs an evicted broker, for its minimum or as the second copy.
func needsInISR(want target, leader, id protocol.NodeID, r rules) bool {
	others, evictions := clusterstate.Without(want.isr, id), r.evictions.ForLeader(leader)
	return !want.commits(others, r) || evictions.IsSecondCopy(id, evictions.Copies(others))
}

// successor returns the in-sync replica that can lead a partition without a broker, or NoNode. That is the current
// leader if the broker is a follower.
func successor(p *metadata.Partition, id protocol.NodeID, r rules) protocol.NodeID {
	if p.Leader == id {
		return firstFit(p, clusterstate.Without(p.ISR, r.behind(p)...), r)
	}
	// Beside an evicted leader, the broker may be the only replica that can take over.
	if firstFit(p, p.ISR, r) == protocol.NoNode {
		return protocol.NoNode
	}
	return p.Leader
}

// firstFit returns the first replica among the candidates that may lead and is not evicted, or NoNode.
func firstFit(p *metadata.Partition, candidates []protocol.NodeID, r rules) protocol.NodeID {
	want := targetOf(p)
	for _, id := range p.Replicas {
		isEvicted := slices.Contains(r.evictions.Evicted, id)
		if slices.Contains(candidates, id) && !isEvicted && r.mayLead(id, want.directory(p, id)) {
			return id
		}
	}
	return protocol.NoNode
}

// mayHandOverToELR reports whether an eligible leader replica can replace an unreachable leader that is alone in
// the ISR. Such a partition commits nothing, and no follower can return to its ISR. The leader must have said, for the
// current ISR, that the replica has every acknowledged record.
func mayHandOverToELR(p *metadata.Partition, id protocol.NodeID, r rules, env Env) bool {
	if len(p.ISR) != 1 || !slices.Contains(r.evictions.Unreachable, id) {
		return false
	}
	backlog, isDescribed := env.backlogs(id).Find(protocol.TopicPartition{Topic: r.topic, Partition: p.ID})
	if !isDescribed || backlog.PartitionEpoch != p.PartitionEpoch {
		return false
	}
	return firstFit(p, clusterstate.Without(p.ELR, backlog.Behind...), r) != protocol.NoNode
}

// withoutEvicted returns the leader and the ISR of a new partition, given its active replicas. An evicted broker
// leads, or is in the ISR, only if Evict would leave it there.
func withoutEvicted(replicas, active []protocol.NodeID, r rules) (leader protocol.NodeID, isr []protocol.NodeID) {
	healthy := clusterstate.Without(active, r.evictions.Evicted...)
	if len(healthy) == 0 {
		return active[0], active
	}
	want := target{replicas: replicas, isr: active}
	for _, id := range r.evictions.Evicted {
		if slices.Contains(want.isr, id) && !needsInISR(want, healthy[0], id, r) {
			want.isr = clusterstate.Without(want.isr, id)
		}
	}
	return healthy[0], want.isr
}

// newPartitionRules returns the rules for withoutEvicted. The lookup has the topic's own configs.
func newPartitionRules(img *metadata.Image, env Env, configs config.Lookup) rules {
	r := rules{evictions: env.evictions()}
	if len(r.evictions.Evicted) > 0 {
		key, _ := config.TopicKey(minISRKey)
		r.minISR = int(key.ValueIn(topicLayers(img, withBrokersMinISR(img, env), configs)).Int)
	}
	return r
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
			if slices.Contains(p.ISR, id) || !slices.Contains(evictions.Evicted, id) {
				return false
			}
			r := rules{minISR: int(topicValue(img, env, t.Name, minISRKey).Int), evictions: evictions}
			return want.commits(p.ISR, r) && !needsInISR(want, p.Leader, id, r)
		})
	}
}
