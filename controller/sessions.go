package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// sessions holds the leases that unfenced brokers renew with their heartbeats. Times are monotonic,
// and only their differences matter. It belongs to one activeState, and only the loop uses it.
type sessions struct {
	timeout time.Duration
	own     protocol.NodeID
	of      map[protocol.NodeID]*session
	clock   wait.Clock    // notices pauses of this process
	paused  time.Duration // what clock had counted at the last excusePauses
	// Heartbeats with reports have arrived without a gap from listeningSince to lastReport.
	listeningSince, lastReport time.Time
}

type session struct {
	heard    time.Time     // the last heartbeat or registration, or the grant by a new active controller
	excused  time.Duration // this process's pauses since then, which extend the lease
	granted  bool          // this controller has not heard from the broker since it became active
	restart  restart       // see mustAwaitSession
	expiring bool          // an op to fence the broker is queued
	progress decide.Progress

	// previous describes the broker's earlier registrations, if this controller or the metadata knows them.
	// served is set once the controller has seen the current one unfenced, and unfencedSince is the
	// time of the unfenced broker's first heartbeat.
	previous      *logreport.Ack
	served        bool
	unfencedSince time.Time

	report   liveness.Report // the latest, if any
	reported time.Time
	// reportingSince is when the broker's reports began to arrive without a gap.
	reportingSince time.Time
	evicted        time.Time // see queueEviction
}

// renew starts a new lease if at is later than the start of the current one.
func (b *session) renew(at time.Time) {
	if at.After(b.heard) {
		b.heard, b.excused = at, 0
	}
}

// excusePauses extends all leases by the time for which this process was paused, with heartbeats
// unread in its sockets. It must precede each renewal and each check of a lease.
func (s *sessions) excusePauses() {
	paused := s.clock.Paused()
	if paused == s.paused {
		return
	}
	for _, b := range s.of {
		b.excused += paused - s.paused
	}
	s.paused = paused
}

// end returns when a lease expires.
func (s *sessions) end(b *session) time.Time { return b.heard.Add(s.timeout + b.excused) }

// noLease is a timer duration that stands for never.
const noLease = 24 * time.Hour

// newSessions grants every broker a full lease, because the previous controller may have just heard
// from it. The image does not hold the offsets that a broker must replay, so they are estimated:
// the broker epoch is a lower bound for its registration, and the image's offset an upper bound for
// its controlled shutdown.
func newSessions(timeout time.Duration, own protocol.NodeID, img *metadata.Image, now time.Time) *sessions {
	s := &sessions{timeout: timeout, own: own, of: map[protocol.NodeID]*session{}}
	for b := range img.Brokers() {
		p := decide.Progress{Registered: int64(b.Epoch), ShutDown: -1, Leaving: new(decide.Leaving)}
		if b.InControlledShutdown {
			p.ShutDown = img.Offset()
		}
		s.of[b.ID] = &session{heard: now, granted: true, served: !b.Fenced, progress: p}
		if b.ServedEpoch > 0 {
			s.of[b.ID].previous = &logreport.Ack{PreviousEpoch: b.ServedEpoch}
		}
	}
	return s
}

// alive reports whether a broker is known to be alive, so that no other process may take its ID. A
// lease that was only granted counts too, except for this node's own broker. That broker runs in
// this process, so if a new incarnation registers, the old one died with the previous process.
func (s *sessions) alive(id protocol.NodeID, now time.Time) bool {
	s.excusePauses()
	b, ok := s.of[id]
	return ok && now.Before(s.end(b)) && !(b.granted && id == s.own)
}

// registered starts a broker's session with its registration record at offset. If the same
// incarnation registered again, the session continues.
func (s *sessions) registered(id protocol.NodeID, offset int64, newIncarnation bool, now time.Time) {
	s.excusePauses()
	shutDown := int64(-1)
	if b, ok := s.of[id]; ok && !newIncarnation {
		shutDown = b.progress.ShutDown
	}
	s.of[id] = &session{heard: now, progress: decide.Progress{Registered: offset, ShutDown: shutDown, Leaving: new(decide.Leaving)}}
}

// touch renews a lease as of the heartbeat's arrival time.
func (s *sessions) touch(id protocol.NodeID, at time.Time) *session {
	s.excusePauses()
	b, ok := s.of[id]
	if !ok {
		b = &session{progress: decide.Progress{Registered: -1, ShutDown: -1, Leaving: new(decide.Leaving)}}
		s.of[id] = b
	}
	b.renew(at)
	b.granted = false
	return b
}

// nextExpiry returns when the first lease of an unfenced broker expires.
func (s *sessions) nextExpiry(img *metadata.Image) time.Time {
	var next time.Time
	for b := range img.Brokers() {
		lease, ok := s.of[b.ID]
		if !ok || b.Fenced || lease.expiring {
			continue
		}
		if at := s.end(lease); next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if next.IsZero() {
		return time.Now().Add(noLease)
	}
	return next
}

// expired returns the unfenced brokers whose lease has expired, each only once. Those that have
// restarted come last.
func (s *sessions) expired(img *metadata.Image, now time.Time) []protocol.NodeID {
	s.excusePauses()
	var ids []protocol.NodeID
	for b := range img.Brokers() {
		lease, ok := s.of[b.ID]
		if !ok || b.Fenced || lease.expiring || now.Before(s.end(lease)) {
			continue
		}
		lease.expiring = true
		ids = append(ids, b.ID)
	}
	slices.SortStableFunc(ids, func(a, b protocol.NodeID) int { return cmp.Compare(s.of[a].restart, s.of[b].restart) })
	return ids
}

// confirmExpiry reports whether an expired lease is still expired. heard is the arrival time of a
// heartbeat that is still queued.
func (s *sessions) confirmExpiry(id protocol.NodeID, heard, now time.Time) bool {
	lease, ok := s.of[id]
	if !ok {
		return false
	}
	lease.expiring = false
	s.excusePauses()
	lease.renew(heard)
	return !now.Before(s.end(lease))
}

// confirmCrash reports whether there has been no heartbeat from a suspect since it was suspected.
// heard is the arrival time of a heartbeat that is still queued.
func (s *sessions) confirmCrash(of suspicion, heard time.Time) bool {
	lease, ok := s.of[of.broker]
	return ok && !lease.heard.After(of.since) && !heard.After(of.since)
}
