package group

import (
	"fmt"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// After an unclean election, new records get the offsets of lost ones. A group that had read those would
// skip the new ones. Clients that check leader epochs notice that (KIP-320), but many do not.
//
// So each commit records the last such election of its partition, and an offset from before an election
// is served as the first offset of the new epoch at most. The record stays as it is, because a rewrite
// would replace pending offsets, and the partition is often not writable yet.
//
// A running member has its position in memory. If it commits one that may be from before the election, it is
// removed, so that it joins again and fetches the lowered offset.

// electionsOf returns a partition's unclean elections whose first offsets are known.
func (m *Machine) electionsOf(p TopicIDPartition) metadata.UncleanElections {
	return m.cfg.Broker.Image().UncleanElections(protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}).After(0)
}

func (o offset) age() clusterstate.CommitAge {
	return clusterstate.CommitAge{Epoch: max(o.lossEpoch, protocol.LeaderEpoch(o.leaderEpoch)), TimeMs: o.commitMs, Untagged: o.expireMs >= 0}
}

// lowered returns the offset from which a group misses no record of a partition.
func (m *Machine) lowered(p TopicIDPartition, o offset) offset {
	if lowered := o.age().Lower(o.offset, m.electionsOf(p)); lowered < o.offset {
		o.offset, o.leaderEpoch = lowered, -1
	}
	return o
}

// checkPositions returns the lossEpoch of a commit's offsets by their index, for those that have one. It
// refuses the commit of a member that may be skipping records, and has the member removed.
func (t *turn) checkPositions(e *Commit) (lossEpochs map[int]protocol.LeaderEpoch, err error) {
	for i, o := range e.Offsets {
		elections := t.electionsOf(o.TopicIDPartition)
		if len(elections) == 0 {
			continue
		}
		if lossEpochs == nil {
			lossEpochs = make(map[int]protocol.LeaderEpoch, len(e.Offsets))
		}
		switch missed := t.missedByMember(e, o, elections); {
		case len(missed) == 0:
			lossEpochs[i] = elections.Last().LeaderEpoch
		case o.Offset <= missed[0].From:
			lossEpochs[i] = missed[0].LeaderEpoch - 1 // it may have fetched more than it has processed
		default:
			detail := fmt.Sprintf("it may have read records of %s-%d that an unclean election has lost", o.Topic, o.Partition)
			t.timer("position "+sessionKey(e.Group, e.Member), 0, positionLost{e.Group, e.Member, detail})
			return nil, protocol.ErrUnknownMemberID
		}
	}
	return lossEpochs, nil
}

// missedByMember returns the elections from before which the member of a commit may have its position.
func (m *Machine) missedByMember(e *Commit, o NewOffset, elections metadata.UncleanElections) metadata.UncleanElections {
	joinedAt, isMember := m.joinedAt(e.Group, e.Member)
	stored, isStored := m.offsets.find(e.Group, o.TopicIDPartition)
	if !isMember || !isStored {
		return nil // without an offset to return to, a member could skip even more
	}
	missed := stored.age().Missed(elections).After(protocol.LeaderEpoch(o.LeaderEpoch))
	for len(missed) > 0 && joinedAt > missed[0].MetadataOffset {
		missed = missed[1:]
	}
	return missed
}

// joinedAt returns the offset of the metadata with which a member joined, or 0 if it was loaded.
func (m *Machine) joinedAt(group, id string) (metadataOffset int64, isMember bool) {
	if g := m.modern[group]; g != nil && g.members[id] != nil {
		return g.members[id].joinedAt, true
	}
	if g := m.groups[group]; g != nil && g.byID[id] != nil {
		return g.byID[id].joinedAt, true
	}
	return 0, false
}

// positionLost removes a member. It is an event of its own, because commits share their batches.
type positionLost struct{ group, member, detail string }

func (t *turn) positionLost(e positionLost) {
	if _, isMember := t.joinedAt(e.group, e.member); !isMember {
		return
	}
	t.log.Info().Str("group", e.group).Str("member", e.member).Str("detail", e.detail).
		Msg("removing a member, so that it continues from the group's offsets")
	if g := t.modern[e.group]; g != nil {
		m := g.members[e.member]
		cause := memberEvent(explain.Removed, m.id, &m.subscription, e.detail)
		t.removeMembers(coordinator.NoToken, g, []*modernMember{m}, []explain.Event{cause}, func(*turn) {})
		return
	}
	g := t.groups[e.group]
	t.cancel(sessionKey(e.group, e.member))
	t.removeClassic(g, g.byID[e.member], explain.Removed, e.detail)
}
