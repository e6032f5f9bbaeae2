package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// A frozen or unreachable broker closes no connection. It is evicted from its partitions
// before its session expires if it has missed heartbeats here and other brokers report that
// it ignores their pings. A broker can also report that its own disk hangs.
const (
	// missedHeartbeats is the silence that the controller must have seen itself.
	missedHeartbeats = 2 * liveness.HeartbeatInterval
	// reportLifetime is how long a report counts. Longer without any heartbeat also means
	// that the controller itself was paused or cut off.
	reportLifetime = 3 * liveness.HeartbeatInterval / 2
	// evictionInterval separates the evictions of a broker that stays unfenced. Its
	// partitions' ISRs may have grown meanwhile.
	evictionInterval = time.Second
)

// noteReport records the report of a heartbeat, and queues the evictions that it justifies.
func (a *activeState) noteReport(from incarnation, report liveness.Report, received time.Time) {
	s := a.sessions
	if received.Sub(s.lastReport) > reportLifetime {
		s.listeningSince = received
	}
	s.lastReport = received
	sender := s.of[from.broker]
	sender.report, sender.reported = report, received
	if report.DiskHang > 0 {
		a.queueEviction(from, false, func() (string, bool) { return diskHangs(sender.report), sender.report.DiskHang > 0 })
	}
	for _, peer := range report.Silent {
		of := incarnation{peer.ID, peer.Epoch}
		a.queueEviction(of, true, func() (string, bool) { return a.silence(of, time.Now()) })
	}
}

func diskHangs(r liveness.Report) string {
	return fmt.Sprintf("a write to its disk has hung for %v", r.DiskHang.Round(time.Second))
}

// silence reports whether enough nodes agree that a broker is silent, and describes the evidence.
func (a *activeState) silence(of incarnation, now time.Time) (string, bool) {
	s := a.sessions
	heard := s.of[of.broker].heard
	if now.Sub(heard) < missedHeartbeats || now.Sub(s.listeningSince) < missedHeartbeats || !a.c.queuedHeartbeat(of).IsZero() {
		return "", false
	}
	var witnesses []protocol.NodeID
	reporting := 0
	for b := range a.pending.Brokers() {
		other := s.of[b.ID]
		if other == nil || b.Fenced || b.ID == of.broker || now.Sub(other.reported) > reportLifetime {
			continue
		}
		if reporting++; slices.Contains(other.report.Silent, liveness.Peer{ID: of.broker, Epoch: of.epoch}) {
			witnesses = append(witnesses, b.ID)
		}
	}
	// Two brokers must agree. If there is only one, it must not be on the controller's node.
	if len(witnesses) < 2 && (reporting != 1 || len(witnesses) != 1 || witnesses[0] == s.own) {
		return "", false
	}
	slices.Sort(witnesses)
	return fmt.Sprintf("silent: no heartbeat at controller %d for %v, and no response to the pings of brokers %v",
		s.own, now.Sub(heard).Round(100*time.Millisecond), witnesses), true
}

// queueEviction queues the eviction of a broker if there is evidence. The evidence must
// still hold at each of its decisions.
func (a *activeState) queueEviction(of incarnation, fence bool, evidence func() (why string, ok bool)) {
	session := a.sessions.of[of.broker]
	holds := func() (string, bool) {
		if b, ok := a.pending.Broker(of.broker); !ok || b.Epoch != of.epoch || b.Fenced {
			return "", false
		}
		return evidence()
	}
	if session == nil || !a.c.cfg.EarlyFencing || time.Since(session.evicted) < evictionInterval {
		return
	}
	if _, ok := holds(); !ok {
		return
	}
	session.evicted = time.Now()
	evict := a.ownOp("Evict", nil)
	evict.decide = func(*activeState) (decision, error) {
		why, ok := holds()
		if !ok {
			return decision{}, nil
		}
		e := decide.Evict(a.pending, of.broker, why, fence, a.c.cfg.Env)
		session.evicted = time.Now()
		if e.Fenced {
			a.c.fencedBy.silence.Add(1)
		}
		if len(e.Records) > 0 {
			level := zerolog.WarnLevel
			if _, ok := a.pending.Controller(of.broker); ok {
				level = zerolog.InfoLevel // Raft logs the one warning about a combined node
			}
			a.c.logger.WithLevel(level).Int32("broker", int32(of.broker)).Str("evidence", why).Int("kept", e.Kept).Bool("fenced", e.Fenced).
				Bool("more", e.More).Msg("evicted a broker from its partitions before its session expired")
		}
		return decision{records: e.Records, more: e.More}, nil
	}
	a.c.submit(evict)
}
