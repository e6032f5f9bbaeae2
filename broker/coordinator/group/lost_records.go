package group

import (
	"fmt"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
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
// removed, so that it joins again and fetches the lowered offset. aiokafka first commits that position again, without
// a member ID, which the group would accept if it is empty by then.

// rejoinTime is the default session timeout, within which a removed member joins again.
const rejoinTime = 45 * time.Second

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

// checkPositions returns the lossEpoch of a commit's offsets by their index, for those that have one. If the
// member may be skipping records, it reports false, and positionLost replies.
func (t *turn) checkPositions(to coordinator.Token, e *Commit) (lossEpochs map[int]protocol.LeaderEpoch, ok bool) {
	var detail string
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
			detail = fmt.Sprintf("it may have read records of %s-%d that an unclean election has lost", o.Topic, o.Partition)
			t.ensureOffset(e.Group, o.TopicIDPartition, missed[0])
		}
	}
	if detail != "" {
		t.timer(fmt.Sprint("position ", to), 0, positionLost{to, e.Group, e.Member, detail})
	}
	return lossEpochs, detail == ""
}

// ensureOffset gives a group without an offset the first one after an election. By auto.offset.reset, it
// could skip even more.
func (t *turn) ensureOffset(group string, p TopicIDPartition, e record.UncleanElection) {
	if _, isStored := t.offsets.find(group, p); isStored || t.pending.has(group, p.Topic, p.Partition) {
		return
	}
	t.add(offsetRecord(group, p.Topic, p.Partition, offset{
		topicID: p.ID, offset: e.From, leaderEpoch: -1, lossEpoch: e.LeaderEpoch - 1, commitMs: e.TimeMs, expireMs: -1,
	}))
}

// missedByMember returns the elections from before which the member of a commit may have its position.
func (t *turn) missedByMember(e *Commit, o NewOffset, elections metadata.UncleanElections) metadata.UncleanElections {
	joined, isMember := t.joinTimeOf(e.Group, e.Member)
	if !isMember && !t.awaitsRejoin[e.Group] {
		return nil
	}
	// Long after an election, a first offset more likely belongs to a new subscription.
	age := clusterstate.CommitAge{TimeMs: nowMs(t.now)}
	if stored, ok := t.offsets.find(e.Group, o.TopicIDPartition); ok {
		age = stored.age()
	}
	missed := age.Missed(elections).After(protocol.LeaderEpoch(o.LeaderEpoch))
	for len(missed) > 0 && joined.isAfter(missed[0]) {
		missed = missed[1:]
	}
	return missed
}

// joinTime says when a member joined.
type joinTime struct {
	// metadataOffset is set if this machine has admitted the member.
	metadataOffset int64
	// recordMs is set if the member was loaded. Only such a member depends on two clocks.
	recordMs int64
}

func (j joinTime) isAfter(e record.UncleanElection) bool {
	return j.metadataOffset > e.MetadataOffset || j.recordMs > e.TimeMs
}

func (m *Machine) joinsNow() joinTime { return joinTime{metadataOffset: m.cfg.Broker.Image().Offset()} }

// noteModernRecord keeps the time of a group's last record, and sets the joinTime of a member at the first record that names it.
func (m *Machine) noteModernRecord(key grouprecord.Key, rec coordinator.Record) {
	g := m.modern[key.Group]
	if g == nil {
		return
	}
	g.emptySinceMs = rec.TimestampMs
	switch {
	case g.members[key.Name] == nil || g.members[key.Name].joined != joinTime{}:
	case m.loadedAt.IsZero():
		g.members[key.Name].joined = joinTime{recordMs: rec.TimestampMs}
	default:
		g.members[key.Name].joined = m.joinsNow()
	}
}

func (m *Machine) joinTimeOf(group, id string) (_ joinTime, isMember bool) {
	if g := m.modern[group]; g != nil && g.members[id] != nil {
		return g.members[id].joined, true
	}
	if g := m.groups[group]; g != nil && g.byID[id] != nil {
		return g.byID[id].joined, true
	}
	return joinTime{}, false
}

// positionLost removes a member, and then refuses its commit. It is an event of its own, because commits
// share their batches. A static member that learned of it earlier could be fenced by its own old member ID.
type positionLost struct {
	to                    coordinator.Token
	group, member, detail string
}

// rejoinEnded ends the suspicion against the commits from outside of a group.
type rejoinEnded struct{ group string }

func (t *turn) positionLost(e positionLost) {
	refuse := func(t *turn) { t.refuse(e.to, protocol.ErrUnknownMemberID) }
	if _, isMember := t.joinTimeOf(e.group, e.member); !isMember {
		refuse(t)
		return
	}
	t.log.Info().Str("group", e.group).Str("member", e.member).Str("detail", e.detail).
		Msg("removing a member, so that it continues from the group's offsets")
	t.awaitsRejoin[e.group] = true
	t.timer("rejoin "+e.group, rejoinTime, rejoinEnded{e.group})
	if g := t.modern[e.group]; g != nil {
		m := g.members[e.member]
		cause := memberEvent(explain.Removed, m.id, &m.subscription, e.detail)
		t.removeMembers(e.to, g, []*modernMember{m}, []explain.Event{cause}, refuse)
		return
	}
	g := t.groups[e.group]
	t.cancel(sessionKey(e.group, e.member))
	t.removeClassic(g, g.byID[e.member], explain.Removed, e.detail)
	refuse(t)
}
