package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/protocol/server"
)

// A broker normally releases its clients when it applies the metadata that moves its partitions.
// One that is cut off does not receive that metadata, and one whose disk hangs cannot apply it.
// It closes its connections instead, which makes every client ask another broker for metadata.

const (
	// minCutOffPeers keeps the loss of one host, which may run the only controller, from looking
	// like a network partition.
	minCutOffPeers = 2
	// cutOffSilence spans two heartbeats of a broker that pings its peers.
	cutOffSilence = time.Second
	// lateMetadata is longer than a heartbeat and the metadata take to agree on a healthy broker.
	lateMetadata = time.Second
	// cutOffSessions limits the refusal of a broker that is cut off, in session timeouts. The
	// other brokers have taken its partitions by then, unless it is the only survivor.
	cutOffSessions = 2
)

var errReleasing = errors.New("the broker is cut off from the cluster, or its disk hangs")

// standing is what a broker knows of its place in the cluster without metadata.
type standing struct {
	diskHangs bool
	// replaced is set if the disk hangs, and other brokers lead all partitions in the received metadata.
	replaced bool
	// staleLeader is for how long the controller has said that this evicted broker leads no partition, while the
	// broker has not applied that. A slow disk delays the metadata for much longer than any one write hangs.
	staleLeader time.Duration
	// fenced is from the last heartbeat response.
	fenced            bool
	controllerSilence time.Duration
	// fencedAtPeer is set if the broker is fenced in a peer's metadata that is newer than its own.
	fencedAtPeer bool
	// cutOff is for how long all pinged peers have been silent.
	cutOff time.Duration
}

// releaseReason returns why clients must use other brokers, or "" if this one serves them.
func (s standing) releaseReason(session time.Duration) string {
	switch {
	case s.diskHangs && (s.fenced || s.replaced):
		return "the broker leads no partition and its disk hangs"
	case s.staleLeader >= lateMetadata && s.controllerSilence < session:
		return "the broker is evicted, and has not yet applied the metadata that replaces it"
	case s.fencedAtPeer && s.controllerSilence >= cutOffSilence:
		return "the broker is fenced and no controller responds"
	case s.cutOff > 0 && s.cutOff <= cutOffSessions*session && s.controllerSilence >= cutOffSilence:
		return "neither a controller nor another broker responds"
	}
	return ""
}

// pollCutOff returns for how long all peers have been silent. A refused connection or
// login shows that the network works.
func (m *monitor) pollCutOff(silent int) time.Duration {
	m.cutOff += pingInterval
	if silent < max(len(m.peers), minCutOffPeers) || slices.ContainsFunc(m.peers, func(p *pinger) bool { return p.refused.Load() }) {
		m.cutOff = 0
	}
	return m.cutOff
}

func (m *monitor) fencedAtPeer() bool {
	own := max(m.image().Offset(), 0)
	return slices.ContainsFunc(m.peers, func(p *pinger) bool { return p.fencedAt.Load() > own })
}

// updateRelease starts or ends the refusal of clients. The monitor calls it at each tick.
func (b *Broker) updateRelease(s standing) {
	h := b.heartbeater.Load()
	s.fenced, s.controllerSilence = h.fenced.Load(), h.silence()
	img := b.received.Image()
	if s.diskHangs {
		s.replaced = hasPeers(img, b.cfg.NodeID) && !clusterstate.LeadsAnyPartition(img, b.cfg.NodeID)
	}
	if h.verdict.Load().IsReplaced && clusterstate.LeadsAnyPartition(b.Image(), b.cfg.NodeID) {
		s.staleLeader = b.monitor.staleLeader + pingInterval
	}
	b.monitor.staleLeader = s.staleLeader
	reason := s.releaseReason(b.cfg.SessionTimeout)
	var next *string
	if reason != "" {
		next = new(reason)
	}
	switch was := b.releasing.Swap(next) != nil; {
	case reason != "" && !was:
		b.log.Warn().Str("reason", reason).Msg("disconnecting clients so that they use other brokers")
		b.cfg.Detection.Disconnect()
	case reason == "" && was:
		b.log.Info().Msg("serving clients again")
	}
}

// Refusal returns why the broker refuses clients so that they use other brokers, or nil.
func (b *Broker) Refusal() error {
	if reason := b.releasing.Load(); reason != nil {
		return errors.New("clients are refused, because " + *reason)
	}
	return nil
}

// withRelease makes the APIs close the connection while the broker releases its clients.
func (b *Broker) withRelease(apis []server.API) []server.API {
	for i := range apis {
		handle := apis[i].Handle
		apis[i].Handle = func(ctx context.Context, req *server.Request) server.Answer {
			if b.releasing.Load() != nil {
				return server.Answer{Close: errReleasing}
			}
			return handle(ctx, req)
		}
	}
	return apis
}
