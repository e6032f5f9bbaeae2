package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
)

// ShareHeartbeat gets a ShareHeartbeatResult or an error. The caller has checked the request's form.
type ShareHeartbeat struct {
	Request *kmsg.ShareGroupHeartbeatRequest
	Client  Client
}

// ShareHeartbeatResult is the reply to a ShareHeartbeat.
type ShareHeartbeatResult struct {
	Response *kmsg.ShareGroupHeartbeatResponse
	// Initialize, if set, must go to the share coordinators, and their response back to the
	// machine as SharesInitialized. Only then are the partitions assigned.
	Initialize *kmsg.InitializeShareGroupStateRequest
}

func (t *turn) shareHeartbeat(to coordinator.Token, e ShareHeartbeat) {
	req := e.Request
	c := claim{to: to, member: req.MemberID, epoch: req.MemberEpoch}
	g, err := t.groupFor(req.GroupID, Share, c.epoch)
	switch {
	case err != nil:
	case c.epoch < joinEpoch:
		t.leaveModern(g, c, func(t *turn) {
			t.reply(to, ShareHeartbeatResult{Response: &kmsg.ShareGroupHeartbeatResponse{MemberID: &req.MemberID, MemberEpoch: req.MemberEpoch}})
		})
	default:
		err = t.updateShareConsumer(g, c, e)
	}
	if err != nil {
		t.fail(to, err)
	}
}

func (t *turn) updateShareConsumer(g *modernGroup, c claim, e ShareHeartbeat) error {
	m, err := t.admit(g, c)
	if err != nil {
		return err
	}
	req, next, before := e.Request, m.updated(e.Client, nil, e.Request.RackID, -1), m.assigned
	if req.SubscribedTopicNames != nil {
		next.topics = sortedNames(req.SubscribedTopicNames)
	}
	resubscribed, err := t.subscribe(g, m, &next)
	if err != nil {
		return err
	}
	t.advance(g.name, c, resubscribed, func(t *turn, g *modernGroup, m *modernMember) {
		resp := &kmsg.ShareGroupHeartbeatResponse{MemberID: &req.MemberID, MemberEpoch: m.epoch, HeartbeatIntervalMillis: t.heartbeatIntervalMs(g)}
		if req.SubscribedTopicNames != nil || !m.assigned.sameUnits(before) {
			resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
			for source, grants := range m.assigned.bySource(active) {
				resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
					kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: sourceTopic(source), Partitions: grants.partitions()})
			}
		}
		t.reply(c.to, ShareHeartbeatResult{resp, t.initializeNewShares(g)})
	})
	return nil
}

// hasUnassignedShares reports whether the current assignment lacks partitions that have been
// initialized since.
func (t *turn) hasUnassignedShares(g *modernGroup) bool {
	if g.share.checkedEpoch == g.assignmentEpoch || g.assignmentEpoch < g.epoch {
		return false
	}
	assigned := make(map[unit]bool)
	for _, target := range g.targets {
		for _, grant := range target {
			assigned[grant.unit] = true
		}
	}
	for name := range g.topics {
		if topic, ok := t.cfg.Broker.Image().Topic(name); ok {
			for _, partition := range g.share.initialized[topic.ID].Partitions {
				if !assigned[unit{topicSource(topic.ID), partition, active}] {
					return true
				}
			}
		}
	}
	g.share.checkedEpoch = g.assignmentEpoch
	return false
}
