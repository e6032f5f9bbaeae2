package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// holdsRestart handles the registration of a broker that shut down cleanly while there was
// no quorum, and so is still unfenced. It has all of its records, but the other members
// of its ISRs may be lost permanently. If it left the ISRs first, only they could lead.
//
// Such a broker is therefore fenced after the silent ones when the sessions that this
// controller granted expire, and stays eligible to lead. This node's own broker normally
// registers without waiting for that. On a lone voter, which is what a recovery leaves,
// holdsRestart reports that it must wait while another broker is unaccounted for.
func (a *activeState) holdsRestart(req *kmsg.BrokerRegistrationRequest) bool {
	id := protocol.NodeID(req.BrokerID)
	b, known := a.pending.Broker(id)
	lease := a.sessions.of[id]
	if !known || b.Fenced || lease == nil || !lease.granted || int64(b.Epoch) != req.PreviousBrokerEpoch {
		return false
	}
	lease.restarted = true
	if len(a.c.log.Status().Voters) != 1 {
		return false
	}
	for other := range a.pending.Brokers() {
		if s := a.sessions.of[other.ID]; s != nil && s.granted && !s.restarted && !other.Fenced {
			return true
		}
	}
	return false
}
