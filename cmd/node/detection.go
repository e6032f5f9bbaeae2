package node

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// detectsEarly reports whether fast failure detection may undercut these timeouts. It does
// not if the operator has set one of them.
func (n *node) detectsEarly(timeouts ...string) bool {
	for _, key := range timeouts {
		if _, set := n.cfg.Static[key]; set {
			return false
		}
	}
	return n.cfg.Controller.FastFailureDetection
}

func (n *node) fencesEarly() bool { return n.detectsEarly("broker.session.timeout.ms") }

// quorumSilenceTimeout is after how long the voters replace a silent leader, or 0.
func (n *node) quorumSilenceTimeout() time.Duration {
	if !n.detectsEarly("controller.quorum.fetch.timeout.ms", "controller.quorum.election.timeout.ms") {
		return 0
	}
	return 1500 * time.Millisecond // a pause of a second, and two retransmissions
}

func (h *brokerHalf) detection() (d broker.Detection) {
	if !h.n.detectsEarly() {
		return d
	}
	d.PollWrites = func() int { return h.replicas.PollWrites() }
	// The metadata log is often on the same disk, and an active controller must append to it.
	d.DiskHangs = func() {
		if q := h.n.gauges.quorum.Load(); q != nil {
			q.engine.Resign()
		}
	}
	if dial := h.peerDialer("ping", client.Config{Serial: true}); h.n.fencesEarly() {
		d.Dial = func(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) {
			conn, err := dial(ctx, id)
			if err != nil {
				return nil, err // a nil *client.Conn must not become a PeerConn
			}
			return conn, nil
		}
	}
	return d
}
