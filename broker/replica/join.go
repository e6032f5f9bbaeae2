package replica

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A follower joins the ISR when it keeps up: a fetch is at the leader's LEO, or two consecutive fetches
// have each reached the LEO of the fetch before. One such fetch is not enough, because the first after a
// pause looks the same. The high watermark cannot show it either: under steady writes it moves on during
// each round trip, and below the minimum ISR it stands still.
//
// A member must also have every committed record. So from the first of those fetches the follower is a
// candidate, for which the high watermark waits (KAFKA-4485) and which the leader does not throttle. That
// ends when it falls behind or stops fetching, or its broker is fenced, evicted or shuts down (KAFKA-15021).

// candidacy is the state of a follower that is about to join the ISR.
type candidacy struct {
	// proven is set once the follower has shown that it keeps up.
	proven bool
	// logStart is the leader's log start offset when the candidacy began. A follower that still has earlier
	// records would bring them back as the leader. A later DeleteRecords request waits for the follower.
	logStart int64
	// The timer ends the candidacy at the deadline, unless a fetch has moved that.
	deadline time.Time
	timer    *time.Timer
}

// minCandidateWait is how long the high watermark waits for the next fetch of a candidate, unless its
// last round took more than half of that. It covers a fetch that waits for replica.fetch.min.bytes.
const minCandidateWait = time.Second

// maxJoinRound returns the longest time between two fetches of a follower that keeps up. It also limits
// how long a candidate delays the producers.
func maxJoinRound(maxLag time.Duration) time.Duration {
	return min(max(maxLag/10, minCandidateWait), maxLag)
}

func (m *Manager) mayJoinISR(id protocol.NodeID, epoch protocol.BrokerEpoch, inSync, minInSync int) (maxRound time.Duration, ok bool) {
	if isEvicted := m.cfg.ISR.IsEvicted; inSync >= minInSync && isEvicted != nil && isEvicted(id, inSync) {
		return 0, false // The controller would refuse it, and its candidacy would delay the producers.
	}
	current, isActive := activeEpoch(m.image.Load(), id)
	isCurrent := epoch == current || epoch < 0 // A fetch of an old version has no broker epoch.
	return maxJoinRound(m.cfg.ISR.MaxLag), m.cfg.ISR.Controller != nil && isActive && isCurrent
}

// activeEpoch returns a broker's epoch. ok is false if the broker may not be in an ISR.
func activeEpoch(img *metadata.Image, id protocol.NodeID) (epoch protocol.BrokerEpoch, ok bool) {
	if !clusterstate.IsActive(img, id) {
		return 0, false
	}
	b, _ := img.Broker(id)
	return b.Epoch, true
}

// keepsUp reports whether a fetch has all that the leader had at the follower's previous one, and
// comes soon enough after it.
func (f *follower) keepsUp(offset int64, now time.Time, maxRound time.Duration) bool {
	return f.leo != unknownLEO && offset >= f.fetchedEnd && now.Sub(f.fetched) <= maxRound
}

// judgeCandidateLocked reports whether a follower outside of the ISR is a candidate after a fetch that
// has not been recorded yet. It also returns how long to wait for the next fetch, which is negative if
// the deadline stays as it is. leo is the leader's.
func (p *Partition) judgeCandidateLocked(f *follower, req FetchRequest, leo int64, now time.Time) (wait time.Duration, ok bool) {
	maxRound, mayJoin := p.events.mayJoinISR(f.id, req.ReplicaEpoch, len(p.isr.committed), p.minInSyncLocked())
	switch {
	case !mayJoin:
		return 0, false
	case f.keepsUp(req.Offset, now, maxRound):
		return min(max(2*now.Sub(f.fetched), minCandidateWait), maxRound), true
	case req.Offset >= leo:
		return min(minCandidateWait, maxRound), true
	}
	// A parked fetch is read again at the same offset, which says nothing new.
	return -1, f.candidacy != nil && req.Offset == f.leo
}

// updateCandidacyLocked begins, extends or ends a candidacy. It must precede recordFetch.
func (p *Partition) updateCandidacyLocked(f *follower, req FetchRequest, leo int64, now time.Time) {
	if slices.Contains(p.isr.committed, f.id) {
		return
	}
	wait, isCandidate := p.judgeCandidateLocked(f, req, leo, now)
	if !isCandidate {
		f.endCandidacy()
		return
	}
	if wait < 0 {
		return
	}
	if c := f.candidacy; c != nil {
		c.proven, c.deadline = true, now.Add(wait)
		c.timer.Reset(wait)
		return
	}
	f.candidacy = &candidacy{
		proven:   req.Offset >= leo,
		logStart: p.log.LogStartOffset(),
		deadline: now.Add(wait),
		timer:    time.AfterFunc(wait, p.expireCandidacies),
	}
}

func (f *follower) endCandidacy() {
	if f.candidacy != nil {
		f.candidacy.timer.Stop()
		f.candidacy = nil
	}
}

// expireCandidacies stops waiting for the candidates that are overdue or may no longer join.
func (p *Partition) expireCandidacies() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader {
		return
	}
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		if f.candidacy == nil {
			continue
		}
		_, mayJoin := p.events.mayJoinISR(f.id, f.epoch, len(p.isr.committed), p.minInSyncLocked())
		if !mayJoin || !time.Now().Before(f.candidacy.deadline) {
			f.endCandidacy()
			p.advanceLocked()
		}
	}
}

// canJoinISR reports whether a follower keeps up and has the records that a member needs.
func (f *follower) canJoinISR(highWatermark, epochStart int64) bool {
	c := f.candidacy
	if c == nil || !c.proven {
		return false
	}
	// A member can be elected, so it needs every committed record. Those of earlier epochs may be committed
	// although this leader's high watermark has not reached them yet.
	hasEnd := f.leo >= max(highWatermark, epochStart)
	hasAdoptedStart := f.start < 0 || f.start >= c.logStart
	return hasEnd && hasAdoptedStart
}

// maybeExpandISRLocked schedules an ISR check if a follower can join.
func (p *Partition) maybeExpandISRLocked(f *follower) {
	if p.isr.proposed == nil && f.canJoinISR(p.highWatermark, p.leading.epochStart) {
		p.events.isrMayChange(p)
	}
}
