package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// This file serves classic members in a consumer group (KIP-848, "Supporting Online Consumer
// Group Upgrade"). JoinGroup takes the place of a heartbeat, SyncGroup returns the assignment,
// and Heartbeat says when to join again. The generation is the member epoch.

// joinModern handles JoinGroup for the name of a modern group.
func (t *turn) joinModern(to coordinator.Token, e Join, g *modernGroup) {
	req := e.Request
	switch {
	case g.kind == Share, g.kind == Streams && len(g.members) > 0:
		t.reply(to, joinError("", protocol.ErrInconsistentGroupProtocol))
	case len(g.members) == 0 && req.MemberID != "":
		t.reply(to, joinError(req.MemberID, protocol.ErrUnknownMemberID))
	case len(g.members) == 0:
		t.replaceEmptyModern(g)
		t.step(to, func(t *turn) { t.join(to, e) })
	default:
		if err := t.joinConsumerGroup(to, e, g); err != nil {
			t.fail(to, err)
		}
	}
}

func (t *turn) joinConsumerGroup(to coordinator.Token, e Join, g *modernGroup) error {
	req := e.Request
	if settings := t.settingsOf(g).Consumer; (!settings.Upgrade && !settings.Downgrade) || !g.supportsClassic(req) {
		return protocol.ErrInconsistentGroupProtocol
	}
	c := claim{to: to, member: cmp.Or(req.MemberID, e.newMemberID()), instance: req.InstanceID, owned: ownership{reported: true}}
	if req.MemberID == "" && req.InstanceID == nil && req.Version >= 4 {
		t.reply(to, joinError(c.member, protocol.ErrMemberIDRequired))
		return nil
	}
	if req.MemberID != "" && req.InstanceID != nil {
		if _, err := g.identify(req.MemberID, req.InstanceID); err != nil {
			return err
		}
	}
	var subscribed kmsg.ConsumerMemberMetadata
	if subscribed.ReadFrom(req.Protocols[0].Metadata) != nil {
		return protocol.ErrInconsistentGroupProtocol
	}
	var owned []grant
	for _, topic := range subscribed.OwnedPartitions {
		owned = appendNamed(owned, t.cfg.Broker.Image(), topic.Topic, topic.Partitions, 0)
	}
	c.owned.units = newAssignment(owned)
	m, err := t.admitJoining(g, c)
	if err != nil {
		return err
	}
	next := classicSubscription(m.subscription, Client{e.ClientID, e.ClientHost}, &subscribed, req)
	resubscribed, err := t.subscribe(g, m, &next)
	if err != nil {
		return err
	}
	t.advance(g.name, c, resubscribed, func(t *turn, g *modernGroup, m *modernMember) {
		t.setDeadline(g, m) // for SyncGroup
		resp := &kmsg.JoinGroupResponse{MemberID: m.id, Generation: m.epoch, ProtocolType: new(consumerType), Protocol: &req.Protocols[0].Name}
		// It may have replaced the last member of the consumer protocol.
		t.maybeDowngrade(g, g.epoch, func(t *turn) { t.reply(to, resp) })
	})
	return nil
}

// supportsClassic reports whether a joining consumer shares an assignor with all classic
// members, which a downgrade needs.
func (g *modernGroup) supportsClassic(req *kmsg.JoinGroupRequest) bool {
	return req.ProtocolType == consumerType && slices.ContainsFunc(req.Protocols, func(offered kmsg.JoinGroupRequestProtocol) bool {
		return !g.hasMember(func(m *modernMember) bool {
			return m.classic != nil && !slices.ContainsFunc(m.classic.SupportedProtocols, func(p grouprecord.ClassicProtocol) bool { return p.Name == offered.Name })
		})
	})
}

// classicMember returns the sender of SyncGroup or Heartbeat.
func (g *modernGroup) classicMember(id string, instance *string, generation int32) (*modernMember, protocol.Error) {
	switch m, err := g.identify(id, instance); {
	case err != nil:
		return nil, protocol.CodeOf(err)
	case m.classic == nil:
		return nil, protocol.ErrUnknownMemberID
	case m.epoch != generation:
		return nil, protocol.ErrIllegalGeneration
	default:
		return m, protocol.None
	}
}

func (t *turn) syncModern(g *modernGroup, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	m, code := g.classicMember(req.MemberID, req.InstanceID, req.Generation)
	switch {
	case code != protocol.None:
		return syncError(code)
	case req.ProtocolType != nil && *req.ProtocolType != consumerType, req.Protocol != nil && *req.Protocol != m.classic.SupportedProtocols[0].Name:
		return syncError(protocol.ErrInconsistentGroupProtocol)
	case m.epoch < g.assignmentEpoch && m.phase != unrevoked:
		return syncError(t.askToRejoin(g, m))
	}
	t.clearDeadline(g, m)
	t.restartSession(g, m)
	return &kmsg.SyncGroupResponse{ProtocolType: req.ProtocolType, Protocol: req.Protocol, MemberAssignment: classicAssignment(t.cfg.Broker.Image(), m, m.assigned)}
}

func (t *turn) heartbeatModern(g *modernGroup, req *kmsg.HeartbeatRequest) protocol.Error {
	m, code := g.classicMember(req.MemberID, req.InstanceID, req.Generation)
	if code != protocol.None {
		return code
	}
	t.restartSession(g, m)
	// Without members of the consumer protocol, nobody else would start the next assignment.
	t.maybeAssign(g, func(*turn) {})
	if m.epoch < g.assignmentEpoch || m.phase == unrevoked || (m.phase == unreleased && !g.isBlocked(m)) {
		return t.askToRejoin(g, m)
	}
	return protocol.None
}

func (t *turn) askToRejoin(g *modernGroup, m *modernMember) protocol.Error {
	if m.deadline.IsZero() {
		t.setDeadline(g, m)
	}
	return protocol.ErrRebalanceInProgress
}

// leaveConsumerGroup handles LeaveGroup, with which an admin can remove members of either protocol.
func (t *turn) leaveConsumerGroup(to coordinator.Token, g *modernGroup, req *kmsg.LeaveGroupRequest) {
	resp := &kmsg.LeaveGroupResponse{}
	var gone []*modernMember
	var causes []explain.Event
	seen := make(map[*modernMember]bool)
	for _, who := range req.Members {
		m, err := g.identify(who.MemberID, who.InstanceID)
		if static := g.staticMember(who.InstanceID); static != nil && who.MemberID == "" {
			m, err = static, nil
		}
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: who.MemberID, InstanceID: who.InstanceID, ErrorCode: int16(protocol.CodeOf(err))})
		if err == nil && !seen[m] {
			seen[m], gone = true, append(gone, m)
			causes = append(causes, memberEvent(leaveCause(who), m.id, &m.subscription, orEmpty(who.Reason)))
		}
	}
	if len(gone) == 0 {
		t.reply(to, resp)
		return
	}
	t.removeMembers(to, g, gone, causes, func(t *turn) { t.reply(to, resp) })
}

// leaveCause takes a request without a member ID for an admin's.
func leaveCause(who kmsg.LeaveGroupRequestMember) explain.Cause {
	if who.MemberID == "" {
		return explain.Removed
	}
	return explain.Left
}
