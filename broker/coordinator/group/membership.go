package group

import (
	"reflect"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// Client is the sender of a heartbeat.
type Client struct{ ID, Host string }

// claim is who a request says that its sender is, and what it owns.
type claim struct {
	to       coordinator.Token
	member   string
	instance *string
	epoch    int32
	owned    ownership
}

// ownership is what a member reports that it owns. Without a report it may own anything.
type ownership struct {
	reported bool
	units    assignment
}

func (o ownership) mayOwn(a assignment) bool { return !o.reported || a.overlaps(o.units) }

// modernOf returns the named group if it is of that type.
func (m *Machine) modernOf(name, kind string) (*modernGroup, error) {
	g := m.modern[name]
	switch {
	case g != nil && g.kind == kind:
		return g, nil
	case g == nil && m.groups[name] == nil:
		return nil, protocol.Errorf(protocol.ErrGroupIDNotFound, "Group %s not found.", name)
	}
	return nil, protocol.Errorf(protocol.ErrGroupIDNotFound, "Group %s is not a %s group.", name, kind)
}

// groupToJoin is modernOf, but it returns a new group if the name is free or, except for a share
// group, belongs to an empty classic group. The new group exists once it has a record.
func (t *turn) groupToJoin(name, kind string) (*modernGroup, error) {
	classic := t.groups[name]
	if t.modern[name] != nil || (classic != nil && (kind == Share || classic.state != empty)) {
		return t.modernOf(name, kind)
	}
	if classic != nil {
		return t.replaceEmptyClassic(classic, kind), nil
	}
	return newModernGroup(name, kind, t.cfg.Memory), nil
}

// groupFor returns the group of a heartbeat.
func (t *turn) groupFor(name, kind string, epoch int32) (*modernGroup, error) {
	if epoch == joinEpoch {
		return t.groupToJoin(name, kind)
	}
	return t.modernOf(name, kind)
}

// identify returns an existing member, by its instance ID if there is one.
func (g *modernGroup) identify(id string, instance *string) (*modernMember, error) {
	if instance == nil {
		if m := g.members[id]; m != nil {
			return m, nil
		}
		return nil, protocol.Errorf(protocol.ErrUnknownMemberID, "Member %s is not a member of group %s.", id, g.name)
	}
	switch m := g.staticMember(instance); {
	case m == nil:
		return nil, protocol.Errorf(protocol.ErrUnknownMemberID, "Instance ID %s is unknown.", *instance)
	case m.id != id:
		return nil, protocol.Errorf(protocol.ErrFencedInstanceID, "Instance ID %s now belongs to member %s.", *instance, m.id)
	default:
		return m, nil
	}
}

// admit returns the member that a heartbeat comes from, as it was before.
func (t *turn) admit(g *modernGroup, c claim) (*modernMember, error) {
	if c.epoch == joinEpoch {
		if old := g.staticMember(c.instance); old != nil && old.id != c.member && old.epoch != staticLeaveEpoch && old.classic == nil {
			return nil, protocol.Errorf(protocol.ErrUnreleasedInstanceID, "Instance ID %s is in use by member %s.", *c.instance, old.id)
		}
		return t.admitJoining(g, c)
	}
	m, err := g.identify(c.member, c.instance)
	if err != nil || c.epoch == m.epoch {
		return m, err
	}
	// The member may have missed the response with its new epoch.
	if c.epoch < m.epoch && c.epoch == m.previousEpoch && (g.kind == Share || (c.owned.reported && c.owned.units.within(m.assigned))) {
		return m, nil
	}
	return nil, protocol.Errorf(protocol.ErrFencedMemberEpoch,
		"The member has epoch %d, but the coordinator has %d. The member must give up its assignment and rejoin.", c.epoch, m.epoch)
}

// admitJoining returns the member that rejoins, a static member's successor, or a new member.
func (t *turn) admitJoining(g *modernGroup, c claim) (*modernMember, error) {
	m, old := g.members[c.member], g.staticMember(c.instance)
	switch limit := t.membership(g).MaxSize; {
	case m != nil && old != nil && m != old:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "Member ID %s and instance ID %s belong to different members.", m.id, *c.instance)
	case m != nil:
		return m, nil
	case old != nil:
		return t.replaceMember(g, old, c.member), nil
	case len(g.members) >= limit:
		return nil, protocol.Errorf(protocol.ErrGroupMaxSizeReached, "The %s group has reached its limit of %d members.", g.kind, limit)
	}
	return newModernMember(c.member), nil
}

// replaceMember passes a static member's assignment to its successor, without a rebalance.
func (t *turn) replaceMember(g *modernGroup, old *modernMember, id string) *modernMember {
	m := &modernMember{id: id, subscription: old.subscription, progress: old.progress}
	m.epoch, m.previousEpoch = joinEpoch, joinEpoch
	t.add(g.memberTombstones(old.id)...)
	t.add(g.memberRecord(id, &m.subscription), g.targetRecord(id, g.targets[old.id]), g.progressRecord(id, m.progress))
	t.afterAppend(func(t *turn) {
		g.replacements++
		t.cancelTimers(g, old)
		t.log.Info().Str("group", g.name).Str("member", id).Str("replaced", old.id).Msg("static member rejoined with a new member ID")
	})
	return m
}

// maxMemberBytes limits a member's record to what a batch holds by default.
const maxMemberBytes = 1_000_000

// predecessors returns the existing member whose place an admitted one has, if any.
func (g *modernGroup) predecessors(m *modernMember) []*modernMember {
	for _, old := range []*modernMember{g.members[m.id], g.staticMember(m.instance)} {
		if old != nil {
			return []*modernMember{old}
		}
	}
	return nil
}

// updateMember writes an admitted member's subscription if it has changed.
func (t *turn) updateMember(g *modernGroup, m *modernMember, next *subscription) (changed bool, err error) {
	isNew := g.predecessors(m) == nil
	if !isNew && reflect.DeepEqual(&m.subscription, next) {
		return false, nil
	}
	record := g.memberRecord(m.id, next)
	if len(record.Value) > maxMemberBytes {
		return false, protocol.Errorf(protocol.ErrInvalidRequest, "The subscription takes %d bytes, and the limit is %d.", len(record.Value), maxMemberBytes)
	}
	added := slices.DeleteFunc(slices.Clone(next.topics), func(topic string) bool { return g.topics[topic] > 0 })
	growth := next.size() - m.subscription.size() + partitionCount(t.cfg.Broker.Image(), added)*(heldOverhead+targetOverhead)
	if isNew {
		growth += memberSize(g.name, m.id)
	}
	if !t.mayGrow(g.name, growth) {
		return false, errMemoryLimit
	}
	t.add(record)
	return true, nil
}

// causeOfUpdate names a change of an admitted member that needs a new assignment.
func (g *modernGroup) causeOfUpdate(m *modernMember, next *subscription) explain.Event {
	if g.predecessors(m) == nil {
		return memberEvent(explain.Joined, m.id, next, "")
	}
	return memberEvent(explain.SubscriptionChanged, m.id, next, "")
}

// updateEpoch starts a new group epoch if there is a cause, or if the subscribed topics have
// changed. next is the subscription that the admitted member m is about to have.
func (t *turn) updateEpoch(g *modernGroup, m *modernMember, next *subscription, cause *explain.Event) {
	img := t.cfg.Broker.Image()
	if cause == nil && g.hashOffset == img.Offset() {
		return
	}
	hash := t.metadataHash(img, g.subscribedTopics(g.predecessors(m), next, nil))
	if cause == nil && hash != g.metadataHash {
		cause = &topicsChanged
	}
	if cause != nil {
		t.startEpoch(g, g.epochRecord(g.epoch+1, hash), *cause)
	}
	if g.hasTopicsRecord {
		t.add(g.record(grouprecord.ConsumerTopicsKey, "", nil))
	}
	t.afterAppend(func(t *turn) { t.modern[g.name].hashOffset = img.Offset() })
}

var topicsChanged = explain.Event{Cause: explain.TopicsChanged, Detail: "a topic was created or deleted, or its partitions or their racks changed"}

// startEpoch writes the record of the next group epoch.
func (t *turn) startEpoch(g *modernGroup, record coordinator.Record, causes ...explain.Event) {
	t.add(record)
	t.afterAppend(func(t *turn) {
		t.cfg.Rebalances.count(g.kind)
		for _, cause := range causes {
			t.recordEvent(g.name, cause)
			t.logEvent(g, cause)
		}
	})
}

// leaveModern handles a heartbeat with a negative epoch. done replies.
func (t *turn) leaveModern(g *modernGroup, c claim, done func(*turn)) {
	m, err := g.identify(c.member, c.instance)
	switch {
	case err != nil:
		t.fail(c.to, err)
	case c.epoch == staticLeaveEpoch:
		// The successor starts at epoch 0, and may commit with any later one.
		p := progress{epoch: staticLeaveEpoch, previousEpoch: m.previousEpoch, phase: m.phase, assigned: slices.Clone(m.assigned)}
		for i := range p.assigned {
			p.assigned[i].epoch = 0
		}
		t.add(g.progressRecord(m.id, p))
		t.step(c.to, func(t *turn) {
			t.clearDeadline(g, m)
			done(t)
		})
	default:
		t.removeMembers(c.to, g, []*modernMember{m}, []explain.Event{memberEvent(explain.Left, m.id, &m.subscription, "")}, done)
	}
}

// removeMembers removes distinct members, with one cause each, and then calls done.
func (t *turn) removeMembers(to coordinator.Token, g *modernGroup, gone []*modernMember, causes []explain.Event, done func(*turn)) {
	lastEpoch, hash, patterns := g.epoch, g.metadataHash, counts[string]{}
	for _, m := range gone {
		t.add(g.memberTombstones(m.id)...)
		patterns.add(m.pattern, 1)
		if patterns[m.pattern] == g.patterns[m.pattern] {
			t.add(g.record(grouprecord.RegexKey, m.pattern, nil))
		}
	}
	if g.kind != Streams {
		hash = t.metadataHash(t.cfg.Broker.Image(), g.subscribedTopics(gone, nil, nil))
	}
	t.startEpoch(g, g.epochRecord(g.epoch+1, hash), causes...)
	if len(gone) == len(g.members) {
		t.add(g.targetEpochRecord(g.epoch+1, 0))
	}
	t.out.Mandatory = true // a member that cannot be removed would block its partitions
	t.step(to, func(t *turn) {
		for _, m := range gone {
			t.cancelTimers(g, m)
		}
		if len(g.members) == 0 {
			g.streams.shutdownBy = ""
		}
		t.maybeEndRebalance(g)
		t.maybeDowngrade(g, lastEpoch, done)
	})
}

// memberExpired is the event of a modern member's session or deadline.
type memberExpired struct {
	group, member string
	cause         explain.Cause
}

// expiryRetry is the pause before another attempt to remove an expired member.
const expiryRetry = 500 * time.Millisecond

func deadlineKey(group, member string) string { return "deadline " + sessionKey(group, member) }

func (t *turn) sessionTimeout(g *modernGroup, m *modernMember) time.Duration {
	if m.classic != nil {
		return ms(m.classic.SessionTimeoutMs)
	}
	return t.membership(g).SessionTimeout
}

func (t *turn) restartSession(g *modernGroup, m *modernMember) {
	m.lastHeartbeat = t.now
	t.timer(sessionKey(g.name, m.id), t.sessionTimeout(g, m), memberExpired{g.name, m.id, explain.SessionTimeout})
}

// setDeadline gives a member its rebalance timeout for its next step.
func (t *turn) setDeadline(g *modernGroup, m *modernMember) {
	m.deadline = t.now.Add(ms(m.rebalanceTimeoutMs))
	t.timer(deadlineKey(g.name, m.id), ms(m.rebalanceTimeoutMs), memberExpired{g.name, m.id, explain.RebalanceTimeout})
}

func (t *turn) clearDeadline(g *modernGroup, m *modernMember) {
	if !m.deadline.IsZero() {
		m.deadline = time.Time{}
		t.cancel(deadlineKey(g.name, m.id))
	}
}

func (t *turn) cancelTimers(g *modernGroup, m *modernMember) {
	t.cancel(sessionKey(g.name, m.id))
	t.clearDeadline(g, m)
}

func (t *turn) expireMember(e memberExpired) {
	g := t.modern[e.group]
	if g == nil || g.members[e.member] == nil {
		return
	}
	m := g.members[e.member]
	key, detail := sessionKey(g.name, m.id), "no heartbeat for "+t.sessionTimeout(g, m).String()
	switch {
	case e.cause == explain.RebalanceTimeout:
		key, detail = deadlineKey(g.name, m.id), "it did not give up its assignment or rejoin within "+ms(m.rebalanceTimeoutMs).String()
	case m.epoch == staticLeaveEpoch:
		detail = "the static member left and did not return within " + t.sessionTimeout(g, m).String()
	}
	t.timer(key, expiryRetry, e) // cancelled by the removal
	t.removeMembers(coordinator.NoToken, g, []*modernMember{m}, []explain.Event{memberEvent(e.cause, m.id, &m.subscription, detail)}, func(*turn) {})
}

// resumeModern starts the timers of a group that was loaded.
func (t *turn) resumeModern(g *modernGroup) {
	for _, m := range g.sortedMembers() {
		t.restartSession(g, m)
		if m.phase == unrevoked && m.epoch != staticLeaveEpoch {
			t.setDeadline(g, m)
		}
	}
	if len(g.members) > 0 {
		t.log.Info().Str("group", g.name).Str("type", g.kind).Int("members", len(g.members)).Int32("generation", g.epoch).Msg("group loaded")
	}
}
