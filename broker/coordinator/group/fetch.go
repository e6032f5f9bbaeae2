package group

import (
	"cmp"
	"slices"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

var errUnknownCommit = protocol.Errorf(protocol.ErrCoordinatorLoadInProgress, "The group's last commit is not replicated yet.")

// fetch handles OffsetFetch. A group that does not exist has no offsets.
//
// The reply has the committed offsets, and waits for no write. But a stable read must see the marker of a
// transaction that its coordinator has committed, so it waits for the records that end the group's pending offsets.
func (t *turn) fetch(to coordinator.Token, e Fetch) {
	if g := t.modern[e.Group]; g != nil {
		if err := g.validateFetch(e.Sender); err != nil {
			t.refuse(to, err)
			return
		}
	}
	t.uncommitted.dropCommitted()
	if t.uncommitted.unknown[e.Group] {
		t.out.Replies = append(t.out.Replies, coordinator.Reply{To: to, Err: errUnknownCommit, Immediate: true})
		return
	}
	committed, endsPending := t.uncommitted.committedValues(e.Group)
	waits := e.RequireStable && endsPending
	if waits {
		committed = nil
	}
	var found []FoundOffset
	if e.All {
		found = t.withCommitted(t.allOffsets(e.Group), committed)
	} else {
		found = t.findOffsets(e, committed)
	}
	for i, f := range found {
		if e.RequireStable && t.pending.has(e.Group, f.Topic, f.Partition) {
			found[i] = FoundOffset{TopicIDPartition: f.TopicIDPartition, Offset: -1, LeaderEpoch: -1, Unstable: true}
		}
	}
	t.out.Replies = append(t.out.Replies, coordinator.Reply{To: to, Answer: found, Committed: !waits})
}

var noCommit = offset{offset: -1, leaderEpoch: -1}

// findOffsets returns the offsets of the requested partitions. The committed values replace the stored offsets.
func (m *Machine) findOffsets(e Fetch, committed map[protocol.TopicPartition]storedOffset) []FoundOffset {
	found := make([]FoundOffset, len(e.Partitions))
	for i, p := range e.Partitions {
		o, ok := m.offsets.find(e.Group, p)
		if value, isChanged := committed[protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}]; isChanged {
			o, ok = value.offset, value.exists && value.belongsTo(p.ID)
		}
		if !ok {
			o = noCommit
		}
		found[i] = m.lowered(p, o).found(p)
	}
	return found
}

// allOffsets returns a group's stored offsets, by topic and partition.
func (m *Machine) allOffsets(group string) []FoundOffset {
	found := []FoundOffset{}
	for tp, o := range m.offsets.sorted(group) {
		found = append(found, m.listed(tp, o))
	}
	return found
}

// withCommitted replaces the changed offsets in a result of allOffsets by their committed values.
func (m *Machine) withCommitted(found []FoundOffset, committed map[protocol.TopicPartition]storedOffset) []FoundOffset {
	if len(committed) == 0 {
		return found
	}
	found = slices.DeleteFunc(found, func(f FoundOffset) bool {
		_, isChanged := committed[protocol.TopicPartition{Topic: f.Topic, Partition: f.Partition}]
		return isChanged
	})
	for tp, o := range committed {
		if o.exists {
			found = append(found, m.listed(tp, o.offset))
		}
	}
	slices.SortFunc(found, func(a, b FoundOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return found
}

func (m *Machine) listed(tp protocol.TopicPartition, o offset) FoundOffset {
	p := TopicIDPartition{Topic: tp.Topic, ID: o.topicID, Partition: tp.Partition}
	return m.lowered(p, o).found(p)
}

func (o offset) found(p TopicIDPartition) FoundOffset {
	return FoundOffset{TopicIDPartition: p, Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: o.metadata}
}
