package group

import (
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// CopyOffsets is the event with which a mirror of release bfd54c24 copies offsets into a group. Its reply is that of a Commit.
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
		t.add(offsetRecord(commit.Group, o.Topic, o.Partition, t.copyOf(o)))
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
	return ok && o.origin.standing != mirrorgroups.Copied && (o.topicID != protocol.ZeroUUID || o.commitMs >= startMs)
}

// copyOf returns the offset that a mirror stores. The source's leader epochs mean nothing here.
func (t *turn) copyOf(o NewOffset) offset {
	return offset{
		topicID: o.ID, offset: o.Offset, leaderEpoch: -1, metadata: o.Metadata, commitMs: nowMs(t.now), expireMs: -1,
		origin: origin{mirrorgroups.Copied, o.Offset}, lossEpoch: t.electionsOf(o.TopicIDPartition).Last().LeaderEpoch,
	}
}

// withOrigin drops a client's expiry if it must, because the only version of the record with one has no tagged fields.
func (o offset) withOrigin(from origin) offset {
	if from != (origin{}) {
		o.origin, o.expireMs = from, -1
	}
	return o
}

// originAfterCommit passes the origin of a stored offset on to a client's next one, until the mirror is deleted.
func (t *turn) originAfterCommit(group string, p TopicIDPartition) origin {
	stored, _ := t.offsets.find(group, p)
	if stored.origin == (origin{}) || !mirrorstate.IsMirrored(t.cfg.Broker.Image(), p.Topic) {
		return origin{}
	}
	return stored.origin.afterUse()
}

// keepsCopy reports whether a copied offset outlasts the group's rule for expiry. Before the promotion only the
// mirror deletes it, because the source may be down. Afterwards its retention counts from the last copy.
func (t *turn) keepsCopy(topic string, o offset, nowMs int64) bool {
	if o.origin.standing != mirrorgroups.Copied {
		return false
	}
	return nowMs-o.commitMs < t.cfg.Retention.Milliseconds() || mirrorstate.TopicOf(t.cfg.Broker.Image(), topic).State.IsReadOnly()
}

// refreshInterval is how often a mirror writes an unchanged offset again, so that its age shows when the source last had it.
const refreshInterval = time.Hour

// appendOffsets adds a group's offsets in some mirrored topics.
func (t *turn) appendOffsets(all []mirrorgroups.Position, name string, g anyGroup, topics map[string]MirroredTopic) []mirrorgroups.Position {
	expiryMs, hasMembers := t.expiryMs(), g.summary().members > 0
	for tp, o := range t.offsets.sorted(name) {
		topic, isWanted := topics[tp.Topic]
		isCurrent := o.topicID == topic.ID || (o.topicID == protocol.ZeroUUID && o.commitMs >= topic.StartMs)
		if !isWanted || !isCurrent {
			continue
		}
		p := o.origin.position(mirrorgroups.Key{Group: mirrorgroups.Text(name), Topic: tp.Topic, Partition: tp.Partition})
		p.Offset, p.Metadata = t.lowered(TopicIDPartition{tp.Topic, topic.ID, tp.Partition}, o).offset, mirrorgroups.Text(o.metadata)
		p.InUse = hasMembers && g.isSubscribed(tp.Topic)
		if !p.IsOwn() {
			ageMs := expiryMs - o.commitMs
			p.Stale, p.Expired = ageMs >= min(refreshInterval, t.cfg.Retention/8).Milliseconds(), ageMs >= t.cfg.Retention.Milliseconds()
		}
		all = append(all, p)
	}
	return all
}

// changeOffsets makes all changes of one group, or none.
func (t *turn) changeOffsets(name string, changes []mirrorgroups.Change, topics map[string]MirroredTopic) error {
	g, written := t.find(name), Commit{Group: name}
	var records []coordinator.Record
	for _, c := range changes {
		p := TopicIDPartition{c.Topic, topics[c.Topic].ID, c.Partition}
		isPending := t.pending.has(name, c.Topic, c.Partition)
		isInUse := isPending || (g != nil && g.summary().members > 0 && g.isSubscribed(c.Topic))
		stored, _ := t.offsets.find(name, p)
		applies, err := checkChange(c, stored.origin, t.hasOwnOffset(name, p, topics[c.Topic].StartMs), isInUse)
		switch {
		case err != nil:
			return err
		case !applies || isPending: // a later record would supersede the transaction's offset
		case javaLength(string(c.Metadata)) > t.cfg.MaxMetadataBytes:
			return protocol.ErrOffsetMetadataTooLarge
		case c.Action == mirrorgroups.Delete:
			records = append(records, offsetTombstone(name, c.Topic, c.Partition))
		case c.Action == mirrorgroups.Mark:
			records = append(records, offsetRecord(name, c.Topic, c.Partition, stored.withOrigin(originAfter(c))))
		default:
			o := NewOffset{TopicIDPartition: p, Offset: c.Offset, Metadata: string(c.Metadata)}
			written.Offsets = append(written.Offsets, o)
			records = append(records, offsetRecord(name, c.Topic, c.Partition, t.copyOf(o).withOrigin(originAfter(c))))
		}
	}
	if err := t.checkCommitSize(&written); err != nil {
		return err
	}
	t.add(records...)
	return nil
}
