package controller

import (
	"time"

	"github.com/klamm/klamm/internal/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// recoveryWait is how long a broker that has returned waits for the other replicas, before it
// is elected with a log that is whole or under unclean.leader.election.enable. It covers the
// spread of the start times after a restart of all nodes.
const recoveryWait = 3 * time.Second

// noteLogs records the log report of a heartbeat, or that it has none.
func (o *office) noteLogs(b *metadata.Broker, report *logreport.Report, received time.Time) {
	s := o.sessions.touch(b.ID, received)
	if b.Fenced || s.unfencedSince.IsZero() {
		s.unfencedSince = received
	}
	first := o.c.cfg.Env.Logs.Note(b.ID, b.Epoch, report, received.Sub(s.unfencedSince) >= recoveryWait)
	if first && report == nil && !b.Fenced {
		o.soon(electLeaderless) // elections may have waited for a report from it
	}
}

// replaced returns the epoch of a broker's previous registration, or -1 if it is unknown.
func (s *sessions) replaced(id protocol.NodeID) protocol.BrokerEpoch {
	if b, ok := s.of[id]; ok && b.previousEpoch != nil {
		return *b.previousEpoch
	}
	return -1
}
