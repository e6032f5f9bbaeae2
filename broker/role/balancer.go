package role

import (
	"slices"

	"github.com/klamm/klamm/broker/internal/balancer"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/telemetry"
)

func (s *services) newBalancer() *balancer.Service {
	return balancer.New(balancer.Config{
		Node: s.Config.Node.ID, Controller: s.requests, Dial: s.peerDialer("balancer", client.Config{}), Suspects: s.suspects, Now: s.Now,
		Store: s.store,
	}, s.RequestLog)
}

// suspects lists the replicas on this broker that are damaged or have lost records.
func (s *services) suspects() (found balancerstate.Suspects) {
	led := slices.DeleteFunc(s.replicas.ElectionLosses(), func(loss logreport.Loss) bool { return !loss.Leads })
	for _, loss := range append(led, s.replicas.Losses()...) {
		found.Lost = append(found.Lost, protocol.TopicPartition{Topic: loss.Topic, Partition: loss.Partition})
	}
	if len(s.store.DamagedLogs()) == 0 {
		return found
	}
	for tp, log := range s.store.Logs() {
		if len(log.Damage()) > 0 {
			found.Damaged = append(found.Damaged, tp)
		}
	}
	return found
}

// balancerRate returns the limit that automatic moves put on this broker's replication throttles.
func balancerRate(img *metadata.Image) int64 {
	if slices.ContainsFunc(balancerstate.Entries(img), func(e balancerstate.Entry) bool { return !e.TakenOver }) {
		return balancerstate.SettingsOf(img).BytesPerSecond
	}
	return quota.Unlimited
}

func changesMoves(delta *metadata.Delta) bool {
	for res := range delta.ChangedConfigs() {
		if res.Type == balancerstate.ResourceType {
			return true
		}
	}
	return false
}

var (
	balancerMoves   = host.Counter("klamm_balancer_moves_total", "Automatic moves that this broker has started.")
	balancerBytes   = host.Counter("klamm_balancer_bytes_total", "Bytes of the replicas whose automatic moves this broker has started.")
	balancerBlocked = host.Gauge("klamm_balancer_blocked_partitions", "Partitions that the balancer cannot move, on the broker that plans.")
)

func (s *services) emitBalancer(emit telemetry.Emit) {
	for _, reason := range balancerstate.Reasons() {
		totals := s.balancer.Stats(reason)
		emit(balancerMoves, float64(totals.Moves), "reason", string(reason))
		emit(balancerBytes, float64(totals.Bytes), "reason", string(reason))
		emit(balancerBlocked, float64(totals.Blocked), "reason", string(reason))
	}
}
