package controller

import (
	"time"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// recoveryWait is how long a broker that has returned waits for the other replicas, before it
// is elected with a log that is whole or under unclean.leader.election.enable. It covers the
// spread of the start times after a restart of all nodes.
const recoveryWait = 3 * time.Second

// noteLogs records the log report of a heartbeat, or that it has none.
func (a *activeState) noteLogs(b *metadata.Broker, report *logreport.Report, received time.Time) {
	s := a.sessions.touch(b.ID, received)
	if b.Fenced || s.unfencedSince.IsZero() {
		s.unfencedSince = received
	}
	first := a.c.cfg.Env.Logs.Note(b.ID, b.Epoch, report, received.Sub(s.unfencedSince) >= recoveryWait)
	if first && report == nil && !b.Fenced {
		a.schedule(electLeaderless) // elections may have waited for a report from it
	}
}

// historyAfter returns session.previous and session.served for the registration with the given
// epoch, which follows old. old is nil for a new broker.
func (s *sessions) historyAfter(old *metadata.Broker, epoch protocol.BrokerEpoch) (previous *logreport.Ack, served bool) {
	if old == nil {
		return &logreport.Ack{PreviousEpoch: -1}, false
	}
	b, ok := s.of[old.ID]
	switch {
	case !ok:
		return &logreport.Ack{PreviousEpoch: old.Epoch}, false
	case old.Epoch == epoch:
		return b.previous, b.served
	case b.previous != nil && !b.served:
		// A process that ended before it was unfenced has acknowledged nothing.
		return b.previous, false
	}
	return &logreport.Ack{PreviousEpoch: old.Epoch, Served: b.served}, false
}

// setServedEpoch stores the previous registration in the record of a new one, for later controllers.
func setServedEpoch(records []record.Record, previous *logreport.Ack) {
	for _, rec := range records {
		if r, ok := rec.(*record.RegisterBroker); ok && previous != nil {
			r.ServedEpoch = max(previous.PreviousEpoch, 0)
		}
	}
}

// ack returns the response to a broker's log report.
func (s *sessions) ack(id protocol.NodeID) logreport.Ack {
	if b, ok := s.of[id]; ok && b.previous != nil {
		return *b.previous
	}
	return logreport.Ack{PreviousEpoch: -1}
}
