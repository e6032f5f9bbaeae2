package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// ConsumerHeartbeat gets a *kmsg.ConsumerGroupHeartbeatResponse or an error. The caller has
// checked the request's form, and has supplied a member ID if it had none.
type ConsumerHeartbeat struct {
	Request *kmsg.ConsumerGroupHeartbeatRequest
	Client  Client
	// MayDescribe decides whether a pattern may match a topic; nil allows all. It is called on
	// one other goroutine, possibly after the reply.
	MayDescribe func(topic string) bool
}

func (t *turn) consumerHeartbeat(to coordinator.Token, e ConsumerHeartbeat) {
	req := e.Request
	c := claim{to: to, member: req.MemberID, instance: req.InstanceID, epoch: req.MemberEpoch, owned: ownership{reported: req.Topics != nil}}
	var owned []grant
	for _, topic := range req.Topics {
		owned = appendGrants(owned, active, topicSource(topic.TopicID), topic.Partitions, nil, 0)
	}
	c.owned.units = newAssignment(owned)
	if name := req.ServerAssignor; name != nil {
		if known := t.consumerSettings(req.Group).Assignors; !slices.Contains(known, *name) {
			t.refuse(to, protocol.Errorf(protocol.ErrUnsupportedAssignor, "Assignor %s is not supported. Choose one of: %s.", *name, strings.Join(known, ", ")))
			return
		}
	}
	if classic := t.groups[req.Group]; classic != nil && classic.state != empty && c.epoch == joinEpoch {
		t.upgrade(to, classic, func(t *turn) { t.consumerHeartbeat(to, e) })
		return
	}
	g, err := t.groupFor(req.Group, Consumer, c.epoch)
	switch {
	case err != nil:
	case c.epoch < joinEpoch:
		t.leaveModern(g, c, func(t *turn) {
			t.reply(to, &kmsg.ConsumerGroupHeartbeatResponse{MemberID: &req.MemberID, MemberEpoch: req.MemberEpoch})
		})
	default:
		err = t.updateConsumer(g, c, e)
	}
	if err != nil {
		t.fail(to, err)
	}
}

func (t *turn) updateConsumer(g *modernGroup, c claim, e ConsumerHeartbeat) error {
	m, err := t.admit(g, c)
	if err != nil {
		return err
	}
	req, before := e.Request, m.assigned
	next := m.inheritedBy(c).updated(e.Client, req.InstanceID, req.RackID, req.RebalanceTimeoutMillis)
	next.assignor, next.classic = cmp.Or(req.ServerAssignor, next.assignor), nil
	if req.SubscribedTopicNames != nil {
		next.topics = sortedNames(req.SubscribedTopicNames)
	}
	if req.SubscribedTopicRegex != nil {
		next.pattern = *req.SubscribedTopicRegex
	}
	resubscribed, err := t.subscribe(g, m, &next)
	if err != nil {
		return err
	}
	// A member repeats all fields after an error, and then needs its assignment again.
	isFull := req.RebalanceTimeoutMillis != -1 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
	t.advance(g.name, c, resubscribed, func(t *turn, g *modernGroup, m *modernMember) {
		resp := &kmsg.ConsumerGroupHeartbeatResponse{MemberID: &req.MemberID, MemberEpoch: m.epoch, HeartbeatIntervalMillis: t.heartbeatIntervalMs(g)}
		if c.epoch == joinEpoch || isFull || !m.assigned.sameUnits(before) {
			resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
			for source, grants := range m.assigned.bySource(active) {
				resp.Assignment.Topics = append(resp.Assignment.Topics,
					kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: sourceTopic(source), Partitions: grants.partitions()})
			}
		}
		t.reply(c.to, resp)
		t.maybeMatchPatterns(g, e.MayDescribe)
	})
	return nil
}

func (t *turn) heartbeatIntervalMs(g *modernGroup) int32 {
	return int32(t.membership(g).HeartbeatInterval.Milliseconds())
}

// inheritedBy returns the subscription that a heartbeat changes. A static member that has restarted
// omits what it does not use, which in other heartbeats means no change.
func (s subscription) inheritedBy(c claim) subscription {
	if c.epoch == joinEpoch && c.instance != nil {
		s.topics, s.pattern, s.assignor, s.rack = nil, "", nil, nil
	}
	return s
}

// updated applies the fields that several protocols have. Nil and −1 mean no change.
func (s subscription) updated(client Client, instance, rack *string, rebalanceTimeoutMs int32) subscription {
	s.clientID, s.clientHost, s.instance, s.rack = client.ID, client.Host, cmp.Or(instance, s.instance), cmp.Or(rack, s.rack)
	if rebalanceTimeoutMs != -1 {
		s.rebalanceTimeoutMs = rebalanceTimeoutMs
	}
	return s
}

// subscribe writes the subscription of an admitted member of a consumer or share group, and a
// new group epoch if the assignment depends on the change.
func (t *turn) subscribe(g *modernGroup, m *modernMember, next *subscription) (resubscribed bool, err error) {
	changed, err := t.updateMember(g, m, next)
	if err != nil {
		return false, err
	}
	var cause *explain.Event
	if changed {
		topicsDiffer, patternDiffers := !slices.Equal(m.topics, next.topics), m.pattern != next.pattern
		if patternDiffers && g.patterns[m.pattern] == 1 {
			t.add(g.record(grouprecord.RegexKey, m.pattern, nil))
		}
		// The first pattern of a member causes its epoch when it has been matched.
		_, isMatched := g.matches[next.pattern]
		votes := counts[string]{orEmpty(m.assignor): -1}
		votes.add(orEmpty(next.assignor), 1)
		if topicsDiffer || (patternDiffers && (isMatched || m.pattern != "")) || t.assignorOf(g, votes) != t.assignorOf(g, nil) {
			cause = new(g.causeOfUpdate(m, next))
		}
		resubscribed = topicsDiffer || patternDiffers
	}
	if cause == nil && g.kind == Share && t.hasUnassignedShares(g) {
		cause = &explain.Event{Cause: explain.TopicsChanged, Detail: "share partitions were initialized"}
	}
	t.updateEpoch(g, m, next, cause)
	return resubscribed, nil
}
