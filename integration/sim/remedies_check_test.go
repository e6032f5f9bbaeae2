package sim

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// These checks compare what the controller has committed with the faults that the test has caused, and with the
// acknowledgements that its producers have received. They take no broker's word for a backlog or a fault.

const (
	// inFlightTime is how old a record may be at the start of a fault, and still be lost. An in-sync follower is behind
	// after one second, and the next heartbeat must carry that to the controller.
	inFlightTime = 2500 * time.Millisecond
	// evidenceTime is for how long a fault that has ended can still cause an eviction. Slow writes add up for longer.
	evidenceTime, diskEvidenceTime = 5 * time.Second, 20 * time.Second
	// calmTime after the last fault, every partition must have its second copy. That is well below the shortest hold.
	calmTime = 7 * time.Second
)

// leaderships are the terms of a partition's leaders, oldest first.
type leaderships []*leadership

// leadership is the time from the election of a leader to that of the next.
type leadership struct {
	leader       protocol.NodeID
	began, ended time.Time
	// aloneSince is when the leader became the only member of the ISR. It is zero while the ISR has more.
	aloneSince   time.Time
	acknowledged []acknowledgement
}

type acknowledgement struct {
	offset int64
	value  string
	at     time.Time
}

// handover is an early change of the leader, after which the successor must have a record.
type handover struct {
	key
	successor protocol.NodeID
	needed    acknowledgement
	cause     string
}

func (l *leaderships) current() *leadership { return (*l)[len(*l)-1] }

// acknowledgedBefore returns the records that were acknowledged before a time.
func (l *leadership) acknowledgedBefore(limit time.Time) []acknowledgement {
	return slices.DeleteFunc(slices.Clone(l.acknowledged), func(a acknowledgement) bool { return !a.at.Before(limit) })
}

// faultBegan returns the beginning of the earliest fault of a broker that can explain its replacement at a time. Without
// such a fault, it returns that time.
func (r *remedies) faultBegan(id protocol.NodeID, at time.Time) time.Time {
	for _, t := range r.troubles {
		lasts := evidenceTime
		if t.kind == hanging {
			lasts = diskEvidenceTime
		}
		if t.node == id && t.kind != throttled && t.from.Before(at) && at.Before(t.to.Add(lasts)) {
			return t.from
		}
	}
	return at
}

func (r *remedies) noteCreation(p *record.Partition) {
	first := &leadership{leader: p.Leader, began: time.Now()}
	if len(p.ISR) == 1 {
		first.aloneSince = time.Now()
	}
	r.histories[key{p.TopicID, p.PartitionID}] = &leaderships{first}
}

// noteChange follows the leaders of a partition.
func (r *remedies) noteChange(change *record.PartitionChange) {
	k, cause, now := key{change.TopicID, change.PartitionID}, record.CauseOf(change), time.Now()
	history := r.histories[k]
	term := history.current()
	if change.Leader != record.LeaderUnchanged && change.Leader != term.leader {
		if term.leader != protocol.NoNode && evictedBy(cause) == term.leader {
			r.checkEarlyChange(k, history, change.Leader, cause)
		}
		term.ended = now
		term = &leadership{leader: change.Leader, began: now}
		*history = append(*history, term)
	}
	switch {
	case len(change.ISR) > 1:
		term.aloneSince = time.Time{}
	case len(change.ISR) == 1 && term.aloneSince.IsZero():
		term.aloneSince = now
	}
}

// checkEarlyChange checks a change of the leader that rests on evidence against the leader.
func (r *remedies) checkEarlyChange(k key, history *leaderships, successor protocol.NodeID, cause string) {
	term := history.current()
	faultBegan := r.faultBegan(term.leader, time.Now())
	if old := term.acknowledgedBefore(faultBegan.Add(-inFlightTime)); len(old) > 0 {
		r.check.earlyChanges++
		r.handovers = append(r.handovers, handover{k, successor, old[len(old)-1], cause})
	}
	// A new partition may begin on an evicted broker only if no other replica can lead. Its successor was that replica.
	isCutOrHanging := func(t trouble) bool { return t.kind == cutOff || t.kind == hanging }
	for _, t := range r.troubles {
		// An eviction for a pause may end with that pause, while the other fault lasts.
		wasEvicted := slices.ContainsFunc(r.check.evictedAt[term.leader], func(at time.Time) bool {
			return at.After(t.from) && at.Before(term.began) && !r.had(term.leader, at, paused)
		})
		isNewOnEvicted := len(*history) == 1 && t.node == term.leader && isCutOrHanging(t) && wasEvicted && t.to.After(term.began)
		if isNewOnEvicted && !r.wasTroubled(successor, term.began.Add(-time.Second), time.Now()) && time.Since(term.began) < 2*time.Second {
			r.failf("invariant 31: the evicted broker %d has led a new partition for %v, which broker %d could lead", term.leader, time.Since(term.began), successor)
		}
	}
}

// wasTroubled reports whether a broker has had a fault of its own between two times.
func (r *remedies) wasTroubled(id protocol.NodeID, from, to time.Time) bool {
	return slices.ContainsFunc(r.troubles, func(t trouble) bool {
		return t.node == id && t.kind != throttled && t.from.Before(to) && t.to.After(from)
	})
}

// holds reports whether a log has an acknowledged record.
func (r *remedies) holds(log *storage.Log, a acknowledgement) (isThere bool) {
	slice, err := log.Read(a.offset, 1, log.LEO(), true)
	if err != nil {
		return false
	}
	defer slice.Release()
	records, _ := slice.Bytes() // After an error there are none.
	r.check.each(records, func(offset int64, value string) { isThere = isThere || (offset == a.offset && value == a.value) })
	return isThere
}

// checkHandovers is the first priority: an early change loses no record that was no longer in flight when the fault began.
func (r *remedies) checkHandovers() {
	r.handovers = slices.DeleteFunc(r.handovers, func(h handover) (isDone bool) {
		topic, ok := r.check.newestImage().TopicByID(h.topic)
		if !ok || r.histories[h.key].current().leader != h.successor {
			return true
		}
		log := r.check.log(h.successor, topic, h.partition)
		if log != nil && !r.holds(log, h.needed) {
			r.failf("invariant 31: an early change has made broker %d the leader of %s-%d, which lacks offset %d, acknowledged %v ago (%s)",
				h.successor, topic.Name, h.partition, h.needed.offset, time.Since(h.needed.at), h.cause)
		}
		return log != nil
	})
}

// checkSecondCopies is the second priority: no hold leaves a partition with one copy beside a follower that keeps up.
// A follower can join only through a commit, so the time begins anew after a commit that the test has delayed.
func (r *remedies) checkSecondCopies() {
	const joiningTime = 2 * time.Second
	for topic := range r.check.newestImage().Topics() {
		for p := range topic.Partitions() {
			k := key{topic.ID, p.ID}
			if len(p.ISR) >= 2 || time.Since(r.calmSince()) < calmTime-joiningTime || !r.hasFollowerCaughtUp(topic, p) {
				delete(r.caughtUpSince, k)
			} else if since, isKnown := r.caughtUpSince[k]; !isKnown {
				r.caughtUpSince[k] = time.Now()
			} else if time.Since(since) > joiningTime && time.Since(r.slowCommitEnd) > joiningTime {
				r.failf("invariant 31: %s-%d has no second copy %v after the last fault: %s", topic.Name, p.ID, time.Since(r.calmSince()), brief(p))
			}
		}
	}
}

// hasFollowerCaughtUp reports whether a follower has all records that its leader has acknowledged over a second ago.
func (r *remedies) hasFollowerCaughtUp(topic *metadata.Topic, p *metadata.Partition) bool {
	var end int64
	for _, a := range r.histories[key{topic.ID, p.ID}].current().acknowledgedBefore(time.Now().Add(-time.Second)) {
		end = max(end, a.offset+1)
	}
	return slices.ContainsFunc(p.Replicas, func(id protocol.NodeID) bool {
		log := r.check.log(id, topic, p.ID)
		return id != p.Leader && log != nil && log.LEO() >= end
	})
}

// checkDeadDisks is the third priority: a leader whose writes hang clearly longer than its peers' hands over to a follower.
func (r *remedies) checkDeadDisks() {
	const reactionTime = 3 * time.Second
	now := time.Now()
	for _, dead := range r.troubles {
		l := r.node(dead.node).running()
		if dead.kind != hanging || now.After(dead.to) || l == nil || l.hanging.count == 0 {
			continue
		}
		// The peers remember their longest write for a minute. Any other fault may have left followers behind.
		longest, isAlone := 2500*time.Millisecond, true
		for _, t := range r.troubles {
			switch {
			case t == dead:
			case t.kind == hanging && t.to.After(now.Add(-time.Minute)):
				longest = max(longest, t.to.Sub(t.from))
				isAlone = isAlone && (t.from.Equal(dead.from) || t.to.Before(dead.from.Add(-longestHold)))
			case t.to.After(dead.from.Add(-calmTime)):
				isAlone = false
			}
		}
		if hung := now.Sub(l.hanging.since); isAlone && hung > 2*longest+reactionTime {
			r.checkLeadsNothing(dead.node, hung)
		}
	}
}

func (r *remedies) checkLeadsNothing(id protocol.NodeID, hung time.Duration) {
	for topic, p := range r.check.newestImage().PartitionsOn(id) {
		if p.Leader == id && len(p.ISR) > 1 {
			r.failf("invariant 31: broker %d leads %s-%d, although its write has hung for %v: %s", id, topic.Name, p.ID, hung, brief(p))
		}
	}
}

// checkLosses requires each broker to list the backlog that it has lost as a lone leader, unless it was killed since.
func (r *remedies) checkLosses() {
	for topic := range r.check.newestImage().Topics() {
		for p := range topic.Partitions() {
			for _, term := range *r.histories[key{topic.ID, p.ID}] {
				r.checkLossesOf(term, topic, p)
			}
		}
	}
}

func (r *remedies) checkLossesOf(term *leadership, topic *metadata.Topic, p *metadata.Partition) {
	wasKilled := slices.ContainsFunc(r.troubles, func(t trouble) bool { return t.node == term.leader && t.kind == killed && t.to.After(term.began) })
	if term.ended.IsZero() || term.aloneSince.IsZero() || wasKilled {
		return
	}
	// The leader must have learned that it was alone before its own fault began.
	known := r.faultBegan(term.leader, term.ended).Add(-inFlightTime)
	if term.aloneSince.After(known) {
		return
	}
	log, losses := r.check.log(p.Leader, topic, p.ID), r.node(term.leader).running().repl.Losses()
	lost := slices.DeleteFunc(term.acknowledgedBefore(known), func(a acknowledgement) bool { return r.holds(log, a) })
	for _, a := range lost {
		if !slices.ContainsFunc(losses, func(l logreport.Loss) bool { return l.Topic == topic.Name && l.From <= a.offset && a.offset < l.To }) {
			r.failf("invariant 31: broker %d has acknowledged offset %d of %s-%d alone in the ISR, and has lost it, but lists %+v", term.leader, a.offset, topic.Name, p.ID, losses)
			return
		}
	}
	r.check.listedBacklogs += min(len(lost), 1)
}
