package group

import (
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// CopyOffsets is the event with which a mirror copies offsets into a group. Its reply is that of a Commit.
type CopyOffsets struct {
	// Only the group and the offsets of Commit count.
	Commit Commit
	// Accepts reports whether a topic still takes copies, and when it was created. The coordinator
	// asks when it handles the event, which may have waited in its queue.
	Accepts func(topic protocol.UUID) (startMs int64, ok bool)
}

// copyOffsets stores the offsets that a mirror has read from its source, whatever members the group has.
// It reports success for those that it leaves alone.
func (t *turn) copyOffsets(to coordinator.Token, e CopyOffsets) {
	commit := Commit{Group: e.Commit.Group}
	if g := t.modern[commit.Group]; g != nil && g.kind == Share {
		t.refuse(to, protocol.ErrInconsistentGroupProtocol) // a share group has no committed offsets
		return
	}
	answers := make([]Committed, len(e.Commit.Offsets))
	for i, o := range e.Commit.Offsets {
		answers[i] = Committed{Topic: o.Topic, Partition: o.Partition}
		startMs, ok := e.Accepts(o.ID)
		switch {
		case !ok || t.hasOwnOffset(commit.Group, o.TopicIDPartition, startMs):
		case javaLength(o.Metadata) > t.cfg.MaxMetadataBytes:
			answers[i].Err = protocol.ErrOffsetMetadataTooLarge
		default:
			commit.Offsets = append(commit.Offsets, o)
		}
	}
	if err := t.checkCommitSize(&commit); err != nil {
		t.refuse(to, err)
		return
	}
	for _, o := range commit.Offsets {
		// The source's leader epochs mean nothing here.
		t.out.Records = append(t.out.Records, offsetRecord(commit.Group, o.Topic, o.Partition, offset{
			topicID: o.ID, offset: o.Offset, leaderEpoch: -1, copied: true, metadata: o.Metadata, commitMs: nowMs(t.now), expireMs: -1,
			lossEpoch: t.electionsOf(o.TopicIDPartition).Last().LeaderEpoch,
		}))
	}
	t.reply(to, answers)
}

// hasOwnOffset reports whether a client of this cluster has committed an offset of a partition, or
// is doing so in a transaction. An offset without a topic ID from before startMs is an earlier topic's.
func (m *Machine) hasOwnOffset(group string, p TopicIDPartition, startMs int64) bool {
	if m.pending.has(group, p.Topic, p.Partition) {
		return true
	}
	o, ok := m.offsets.find(group, p)
	return ok && !o.copied && (o.topicID != protocol.ZeroUUID || o.commitMs >= startMs)
}
