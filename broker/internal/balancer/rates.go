package balancer

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// Rates are the bytes per second of a broker's two replication throttles (KIP-73).
type Rates struct{ Leader, Follower int64 }

// operatorRates returns the rates that an operator has set for a broker. They are dynamic configs only.
func operatorRates(img *metadata.Image, id protocol.NodeID) Rates {
	d := config.ResolveDynamic(img.Layers(id, nil), nil)
	return Rates{Leader: d.LeaderRate, Follower: d.FollowerRate}
}

// SharedWith returns a broker's rates while automatic moves use its throttles too. An operator's lower
// rate applies only while it has a listed replica to limit. In Kafka it has no effect otherwise, so
// many clusters keep one permanently.
func (r Rates) SharedWith(automatic int64, img *metadata.Image, id protocol.NodeID) Rates {
	shared := Rates{Leader: automatic, Follower: automatic}
	sends := func(p *metadata.Partition) bool {
		return p.Leader == id && slices.ContainsFunc(p.Replicas, func(follower protocol.NodeID) bool { return isCatchingUp(img, p, follower) })
	}
	if r.Leader < automatic && anyListed(img, id, "leader.replication.throttled.replicas", sends) {
		shared.Leader = r.Leader
	}
	fetches := func(p *metadata.Partition) bool { return isCatchingUp(img, p, id) }
	if r.Follower < automatic && anyListed(img, id, "follower.replication.throttled.replicas", fetches) {
		shared.Follower = r.Follower
	}
	return shared
}

// isCatchingUp reports whether a running broker has a replica outside the ISR. A throttle limits no other replica.
func isCatchingUp(img *metadata.Image, p *metadata.Partition, id protocol.NodeID) bool {
	if p.Leader == protocol.NoNode || !slices.Contains(p.Replicas, id) || slices.Contains(p.ISR, id) {
		return false
	}
	b, registered := img.Broker(id)
	return registered && !b.Fenced
}

// anyListed reports whether a topic config lists a broker's replica of a partition that meets the condition.
func anyListed(img *metadata.Image, id protocol.NodeID, key string, condition func(*metadata.Partition) bool) bool {
	for t := range img.Topics() {
		list, _ := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}, key)
		if list == "" {
			continue
		}
		listed := quota.ReplicasOf(strings.Fields(strings.ReplaceAll(list, ",", " ")), id)
		for p := range t.Partitions() {
			if listed.Has(p.ID) && condition(p) {
				return true
			}
		}
	}
	return false
}
