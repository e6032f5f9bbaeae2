package group

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// Dead is the state that clients are told of a group which is not there.
const Dead = "Dead"

// describe handles one group of DescribeGroups.
func (t *turn) describe(to coordinator.Token, name string, explains bool) {
	r := kmsg.NewDescribeGroupsResponseGroup()
	r.Group = name
	if explains && t.find(name) != nil {
		if err := t.explain(name).Attach(&r.UnknownTags); err != nil {
			t.refuse(to, err)
			return
		}
	}
	g := t.groups[name]
	if g == nil {
		r.State = Dead
		if t.modern[name] != nil {
			r.ErrorMessage = new(fmt.Sprintf("Group %s is not a classic group.", name))
		}
		t.reply(to, &r)
		return
	}
	r.State, r.ProtocolType = string(g.state), g.protocolType
	if g.state == stable {
		r.Protocol = g.protocolName()
	}
	for _, m := range g.members {
		d := kmsg.NewDescribeGroupsResponseGroupMember()
		d.MemberID, d.InstanceID, d.ClientID, d.ClientHost = m.id, m.instance, m.clientID, m.clientHost
		d.MemberAssignment, d.ProtocolMetadata = m.assignment, []byte{}
		if g.state == stable {
			d.ProtocolMetadata = m.metadata(g.protocolName())
		}
		r.Members = append(r.Members, d)
	}
	t.reply(to, &r)
}

// list handles ListGroups.
func (t *turn) list(to coordinator.Token, e List) {
	listed := []kmsg.ListGroupsResponseGroup{}
	passes := func(filter []string, value string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	// A filter can be long, so each value is looked up only once.
	states, types := make(map[state]bool), make(map[string]bool)
	for _, s := range []state{empty, preparing, completing, stable, notReady, assigning, reconciling} {
		states[s] = passes(e.States, string(s))
	}
	for _, kind := range []string{Classic, Consumer, Share, Streams} {
		types[kind] = passes(e.Types, kind)
	}
	for name, g := range t.all() {
		if s := g.summary(); states[s.state] && types[s.kind] {
			listed = append(listed, kmsg.ListGroupsResponseGroup{Group: name, ProtocolType: s.protocolType, GroupState: string(s.state), GroupType: s.kind})
		}
	}
	t.reply(to, listed)
}

// deleteGroup handles one group of DeleteGroups.
func (t *turn) deleteGroup(to coordinator.Token, name string, sharesDeleted bool) {
	g := t.find(name)
	switch {
	case g == nil:
		t.refuse(to, protocol.ErrGroupIDNotFound)
		return
	case g.summary().state != empty:
		t.refuse(to, protocol.ErrNonEmptyGroup)
		return
	}
	if share := t.modern[name]; share != nil && (!sharesDeleted || len(share.share.initializing)+len(share.share.initialized) > 0) {
		if req := t.beginShareDeletion(share, share.shareTopics()); len(req.Topics) > 0 {
			t.reply(to, req)
			return
		}
	}
	t.out.Split = true // a large group must be deletable too
	for tp := range t.offsets.sorted(name) {
		t.out.Records = append(t.out.Records, offsetTombstone(name, tp.Topic, tp.Partition))
	}
	for _, tp := range t.pending.partitions(name) {
		if !t.offsets.has(name, tp) {
			t.out.Records = append(t.out.Records, offsetTombstone(name, tp.Topic, tp.Partition))
		}
	}
	t.add(g.tombstones()...)
	t.dropHistory(name)
	t.log.Info().Str("group", name).Msg("group deleted")
	t.reply(to, nil)
}
