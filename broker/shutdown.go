package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// controlledShutdown asks the controller to move this broker's leaderships, and waits for that for
// a limited time.
func (b *Broker) controlledShutdown(ctx context.Context, h *heartbeater) {
	if !b.cfg.ControlledShutdown {
		return
	}
	b.setState(PendingControlledShutdown)
	begin := time.Now()
	if length := b.retire(ctx); length > 0 {
		b.farewell.Store(&farewell{node: b.cfg.NodeID, length: length, reported: b.offset()})
	}
	h.shutdown()
	deadline := time.NewTimer(b.cfg.ShutdownTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(b.cfg.ShutdownSilence / 10)
	defer tick.Stop()
	for {
		select {
		case <-h.released:
			b.log.Info().Dur("took", time.Since(begin)).Msg("controlled shutdown done")
			b.finishFarewell(ctx)
			return
		case <-deadline.C:
			b.log.Warn().Dur("waited", time.Since(begin)).Msg("controlled shutdown abandoned: it timed out")
			return
		case <-tick.C:
			if time.Since(begin) >= b.cfg.ShutdownSilence && h.silence() >= b.cfg.ShutdownSilence {
				b.log.Warn().Dur("waited", time.Since(begin)).Msg("controlled shutdown abandoned: no controller is responding")
				return
			}
		case <-b.cfg.Lost:
			b.log.Warn().Msg("controlled shutdown skipped: the metadata log has failed")
			return
		case <-ctx.Done():
			return
		}
	}
}

// retire prepares the coordinators for their move, and returns how long their clients, and those
// of the partitions that this broker leads, need to learn of it.
func (b *Broker) retire(ctx context.Context) (length time.Duration) {
	if wait.IsClosed(b.cfg.Lost) || !hasPeers(b.Image(), b.cfg.NodeID) {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, b.cfg.RetireTimeout)
	defer cancel()
	if (b.cfg.Retire != nil && b.cfg.Retire(ctx)) || leadsReplicated(b.Image(), b.cfg.NodeID) {
		length = b.cfg.Farewell
	}
	if b.cfg.NeedsLongFarewell != nil && b.cfg.NeedsLongFarewell() {
		length = max(length, min(b.cfg.HeartbeatInterval, b.cfg.ShutdownTimeout/2))
	}
	return length
}

// hasPeers reports whether another broker can take over.
func hasPeers(img *metadata.Image, node protocol.NodeID) bool {
	for other := range img.Brokers() {
		if other.ID != node && clusterstate.IsActive(img, other.ID) {
			return true
		}
	}
	return false
}

// leadsReplicated reports whether a broker leads a partition that another can take over.
func leadsReplicated(img *metadata.Image, node protocol.NodeID) bool {
	for _, p := range img.PartitionsOn(node) {
		if p.Leader == node && len(p.ISR) > 1 {
			return true
		}
	}
	return false
}

// farewell is the time for which a broker that has handed over its partitions still responds
// to clients, and is still listed in Metadata responses. Clients then get NOT_LEADER_OR_FOLLOWER
// or NOT_COORDINATOR from a broker that they know, which matters to two libraries:
//
//   - franz-go dials the same broker again if its connection merely closes. If the address has
//     gone with a pod, the batches wait for the dial timeout of 10 s.
//   - librdkafka never looks for another coordinator of transactional offsets once the one that
//     it has cached has left the metadata.
//
// Kafka's controller causes such a time, because it fences the broker only after the next
// heartbeat of every other broker. klamm's controller fences it as soon as it reports that it
// has applied the handover, so the broker delays that report.
type farewell struct {
	node   protocol.NodeID
	length time.Duration

	mu       sync.Mutex
	end      time.Time // zero until the handover is complete
	reported int64
}

// offset returns the metadata offset for a heartbeat. A large handover comes in pieces, and
// the controller waits for the report of each, so only the last is delayed.
func (f *farewell) offset(img *metadata.Image) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !hasPeers(img, f.node):
		// Clients have nowhere to go, and the quorum may be stopping too.
		f.end = time.Now()
	case f.end.IsZero() && hasHandedOver(img, f.node):
		f.end = time.Now().Add(f.length)
	}
	if !time.Now().Before(f.end) {
		f.reported = img.Offset()
	}
	return f.reported
}

// remaining returns how much of the farewell is left.
func (f *farewell) remaining() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.end.IsZero() {
		return f.length
	}
	return time.Until(f.end)
}

// hasHandedOver reports whether a broker is shutting down, and no write waits for it any more.
func hasHandedOver(img *metadata.Image, node protocol.NodeID) bool {
	if self, ok := img.Broker(node); !ok || !self.InControlledShutdown {
		return false
	}
	for _, p := range img.PartitionsOn(node) {
		if p.Leader != protocol.NoNode && slices.Contains(p.ISR, node) {
			return false
		}
	}
	return true
}

// finishFarewell waits for the rest of the farewell, if the controller has fenced the broker
// before its end.
func (b *Broker) finishFarewell(ctx context.Context) {
	f := b.farewell.Load()
	if f == nil {
		return
	}
	wait.ReceiveWithin(ctx, b.cfg.Lost, f.remaining())
}
