package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
)

// A frozen or unreachable broker closes no connection. It is evicted from its partitions
// before its session expires if it has missed heartbeats here and other brokers report that
// it ignores their pings. A broker whose heartbeats arrive is evicted without being fenced, if its
// peers cannot reach it, or if it reports that its own disk hangs. Only a majority of the brokers
// that ping a broker counts as evidence against it.
const (
	// missedHeartbeats is the silence that the controller must have seen itself.
	missedHeartbeats = 2 * liveness.HeartbeatInterval
	// reportLifetime is how long a report counts. Longer without any heartbeat also means
	// that the controller itself was paused or cut off.
	reportLifetime = 3 * liveness.HeartbeatInterval / 2
	// steadyHeartbeats is for how long a broker's heartbeats must have arrived before its silence at its peers
	// counts on its own. After a pause or a network partition, the peers need that long to reach it again.
	steadyHeartbeats = 4 * time.Second
	// evictionInterval separates the evictions of a broker that stays unfenced. Its
	// partitions' ISRs may have grown meanwhile.
	evictionInterval = time.Second
)

// noteReport records the report of a heartbeat, and queues the evictions that it justifies.
func (a *activeState) noteReport(from incarnation, report liveness.Report, received time.Time) {
	s := a.sessions
	if received.Sub(s.lastReport) > reportLifetime && received.After(s.listeningSince) {
		s.listeningSince = received
	}
	s.lastReport = received
	sender := s.of[from.broker]
	if received.Sub(sender.reported) > reportLifetime {
		sender.reportingSince = received
	}
	sender.report, sender.reported = report, received
	if !a.c.cfg.EarlyFencing {
		return
	}
	evictions, now := &a.c.evictions, time.Now()
	evictions.heardFrom(from.broker, !a.isUnfenced(from), now)
	if report.DiskHang > 0 {
		evictions.accuse(from.broker, hangingDisk, diskHangs(report), now)
	}
	for _, peer := range report.Accused() {
		of := incarnation{peer.ID, peer.Epoch}
		if !a.isUnfenced(of) {
			continue
		}
		if why, ok := a.silence(of, now); ok {
			evictions.accuse(of.broker, silent, why, now)
			a.queueEviction(of, true, func() (string, bool) { return a.silence(of, time.Now()) })
		} else if why, ok := a.unreachability(of, now); ok {
			evictions.accuse(of.broker, unreachable, why, now)
		}
	}
	if clusterstate.AreEvictionsSuspended(a.pending) {
		// A silent broker is still replaced, because that needs no memory of the evidence.
		evictions.forgetEvidence()
	}
	evictions.update(a.pending, s.of, now)
	// This is repeated, because an evicted broker gets into new partitions, and into partitions that need it for a while.
	for _, id := range evictions.current.Evicted {
		if b, ok := a.pending.Broker(id); ok && !evictions.of[id].isAway {
			a.queueEviction(incarnation{id, b.Epoch}, false, func() (string, bool) { return evictions.cause(id) })
		}
	}
}

// noteCommit excuses the silence during a slow commit, because a broker sends no heartbeat while it awaits a response.
func (s *sessions) noteCommit(began time.Time) {
	if now := time.Now(); now.Sub(began) > missedHeartbeats-liveness.HeartbeatInterval {
		s.listeningSince = now
	}
}

// tagVerdict tells a broker which brokers are evicted, so that its partitions do not wait for them to catch up.
func (a *activeState) tagVerdict(id protocol.NodeID, resp *kmsg.BrokerHeartbeatResponse) {
	if len(a.c.evictions.current.Evicted) == 0 {
		return
	}
	verdict := a.c.evictions.verdict(id, time.Now())
	verdict.IsReplaced = verdict.Cause != "" && !clusterstate.LeadsAnyPartition(a.pending, id)
	verdict.Tag(&resp.UnknownTags)
}

func (a *activeState) isUnfenced(of incarnation) bool {
	b, ok := a.pending.Broker(of.broker)
	return ok && b.Epoch == of.epoch && !b.Fenced && a.sessions.of[of.broker] != nil
}

func diskHangs(r liveness.Report) string {
	if r.DiskHang < liveness.DiskHangTimeout {
		return "writes to its disk are slow"
	}
	return fmt.Sprintf("a write to its disk has hung for %v", r.DiskHang.Round(time.Second))
}

// silence reports whether enough nodes agree that a broker is silent, and describes the evidence.
func (a *activeState) silence(of incarnation, now time.Time) (string, bool) {
	s := a.sessions
	heard := s.of[of.broker].heard
	if now.Sub(heard) < missedHeartbeats || now.Sub(s.listeningSince) < missedHeartbeats || !a.c.queuedHeartbeat(of).IsZero() {
		return "", false
	}
	peer := liveness.Peer{ID: of.broker, Epoch: of.epoch}
	// Brokers whose own heartbeats are missing do not count, because several hosts can fail together.
	pingers := slices.DeleteFunc(a.pingers(of.broker), func(id protocol.NodeID) bool { return !s.of[id].hasCurrentReport(now) })
	witnesses := slices.DeleteFunc(slices.Clone(pingers), func(id protocol.NodeID) bool {
		return !slices.Contains(s.of[id].report.Silent, peer)
	})
	if !isMajority(witnesses, pingers) {
		return "", false
	}
	// Two brokers must agree. If there is only one, it must not be on the controller's node.
	if len(witnesses) == 1 && (witnesses[0] == s.own || a.countReporting(of.broker, now) > 1) {
		return "", false
	}
	return fmt.Sprintf("silent: no heartbeat at controller %d for %v, and no response to the pings of brokers %v",
		s.own, now.Sub(heard).Round(100*time.Millisecond), witnesses), true
}

// unreachability reports whether most of the brokers that ping a running broker cannot reach it, and describes the
// evidence. One witness cannot begin an eviction, because either end of its link may be at fault. It
// prolongs an eviction if no other broker is left to ping.
func (a *activeState) unreachability(of incarnation, now time.Time) (string, bool) {
	s, isEvicted := a.sessions.of[of.broker], a.c.evictions.isUnreachable(of.broker, now)
	// A broker that has not agreed to early fencing reports only while its disk hangs.
	if !s.hasCurrentReport(now) || s.report.DiskHang > 0 {
		return "", false
	}
	// Late heartbeats must not end an eviction, because a bad network or a slow commit delays them too.
	isSteady := func(s *session) bool { return s.reportsSteadily() || isEvicted }
	if !isSteady(s) {
		return "", false
	}
	pinged := min(len(clusterstate.UnfencedPeers(a.pending, of.broker)), liveness.MaxPeers)
	pingers, peer := a.pingers(of.broker), liveness.Peer{ID: of.broker, Epoch: of.epoch}
	var witnesses []protocol.NodeID
	for _, id := range pingers {
		w := a.sessions.of[id]
		accused := w.report.Accused()
		// A witness that reaches few of its peers, or has just been cut off, is itself the likely cause.
		isCredible := w.hasCurrentReport(now) && isSteady(w) && len(accused) <= max(pinged/2, 1)
		if isCredible && slices.Contains(accused, peer) {
			witnesses = append(witnesses, id)
		}
	}
	isProven := isMajority(witnesses, pingers) && (len(witnesses) >= 2 || isEvicted)
	return fmt.Sprintf("unreachable: no response to the pings of brokers %v, although its heartbeats arrive", witnesses), isProven
}

func (s *session) reportsSteadily() bool { return s.reported.Sub(s.reportingSince) >= steadyHeartbeats }

func (s *session) hasCurrentReport(now time.Time) bool { return now.Sub(s.reported) <= reportLifetime }

func isMajority(witnesses, pingers []protocol.NodeID) bool { return 2*len(witnesses) > len(pingers) }

// pingers returns the unfenced brokers that ping a broker and send reports, sorted.
func (a *activeState) pingers(target protocol.NodeID) []protocol.NodeID {
	ids := liveness.Pingers(target, clusterstate.UnfencedPeers(a.pending, target))
	return slices.DeleteFunc(ids, func(id protocol.NodeID) bool {
		s := a.sessions.of[id]
		return s == nil || s.reported.IsZero()
	})
}

// countReporting counts the unfenced brokers that have a current report, except for one broker.
func (a *activeState) countReporting(except protocol.NodeID, now time.Time) (n int) {
	for _, id := range clusterstate.UnfencedPeers(a.pending, except) {
		if s := a.sessions.of[id]; s != nil && s.hasCurrentReport(now) {
			n++
		}
	}
	return n
}

// noteBacklogs records what a heartbeat says about followers that are behind. It takes the sender's word for a peer
// only until this controller has heard from that peer.
func (a *activeState) noteBacklogs(from protocol.NodeID, backlogs liveness.Backlogs) {
	for peer, behind := range backlogs.BehindPeers {
		if s := a.sessions.of[peer]; s != nil && s.granted {
			a.c.backlogs[peer] = liveness.Backlogs{BehindInOthers: behind}
		}
	}
	a.c.backlogs[from] = backlogs
}

// queueEviction queues the eviction of a broker if there is evidence. The evidence must
// still hold at each of its decisions.
func (a *activeState) queueEviction(of incarnation, fence bool, evidence func() (why string, ok bool)) {
	session := a.sessions.of[of.broker]
	stillHolds := func() (string, bool) {
		if !a.isUnfenced(of) {
			return "", false
		}
		return evidence()
	}
	if session == nil || time.Since(session.evicted) < evictionInterval {
		return
	}
	if _, ok := stillHolds(); !ok {
		return
	}
	session.evicted = time.Now()
	evict := a.ownOp("Evict", nil)
	evict.decide = func(*activeState) (decision, error) {
		why, ok := stillHolds()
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
			if _, ok := a.pending.Controller(of.broker); ok && fence {
				level = zerolog.InfoLevel // Raft logs the one warning about a combined node
			}
			a.c.logger.WithLevel(level).Int32("broker", int32(of.broker)).Str("evidence", why).Int("kept", e.Kept).Bool("fenced", e.Fenced).
				Bool("more", e.More).Msg("evicted a broker from its partitions before its session expired")
		}
		return decision{records: e.Records, more: e.More}, nil
	}
	a.c.submit(evict)
}
