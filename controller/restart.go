package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/incarnationid"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// restart is what a registration proves about the broker's previous incarnation. The constants are
// in the order in which brokers are fenced when their sessions expire together. The last one in an
// ISR can lead without the others, so that should be one that is running and has all its records.
type restart int8

const (
	notRestarted restart = iota
	restartedAfterCrash
	restartedAfterShutdown
)

func restartOf(old *metadata.Broker, req *kmsg.BrokerRegistrationRequest) restart {
	switch {
	case int64(old.Epoch) == req.PreviousBrokerEpoch && old.IncarnationID != req.IncarnationID:
		return restartedAfterShutdown
	case incarnationid.Replaces(req.IncarnationID, old.IncarnationID):
		return restartedAfterCrash
	}
	return notRestarted
}

// mustAwaitSession reports whether a new incarnation of a broker must wait for the end of the
// previous one's session.
//
// A broker that ended while there was no quorum is still unfenced, and a new controller grants it a
// session. That session need not expire if the registration proves that its process has ended. But
// the registration removes the broker from its ISRs, and if the other members are lost permanently,
// only they could lead. So it waits until every broker has restarted or sent a heartbeat, or the
// silent ones are fenced.
//
// This node's own broker does not wait, except after a clean shutdown of a lone voter, which is what
// a recovery leaves.
func (a *activeState) mustAwaitSession(req *kmsg.BrokerRegistrationRequest, now time.Time) bool {
	id := protocol.NodeID(req.BrokerID)
	b, known := a.pending.Broker(id)
	lease := a.sessions.of[id]
	if !known || b.Fenced || lease == nil || !lease.granted {
		return a.sessions.alive(id, now)
	}
	proven := restartOf(b, req)
	lease.restart = max(lease.restart, proven)
	switch {
	case proven == notRestarted:
		return a.sessions.alive(id, now)
	case id == a.sessions.own && (proven != restartedAfterShutdown || len(a.c.log.Status().Voters) != 1):
		return false
	}
	return a.hasSilentBroker()
}

// hasSilentBroker reports whether nothing is known of a broker that was unfenced when this controller became active.
func (a *activeState) hasSilentBroker() bool {
	for b := range a.pending.Brokers() {
		if s := a.sessions.of[b.ID]; s != nil && s.granted && s.restart == notRestarted && !b.Fenced {
			return true
		}
	}
	return false
}
