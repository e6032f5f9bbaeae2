package group

import (
	"maps"
	"slices"
	"time"
	"unicode/utf16"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// maxCommitBytes limits the keys and metadata of one commit. Every record repeats
// the group ID, so a small request could otherwise build a huge batch.
const maxCommitBytes = 8 << 20

// checkCommitSize refuses a commit that is too large, before its records are built.
func (t *turn) checkCommitSize(e *Commit) error {
	stored := t.offsets.of(e.Group)
	size, growth := 0, 0
	for _, o := range e.Offsets {
		size += len(e.Group) + len(o.Topic) + len(o.Metadata)
		growth += offsetGrowth(stored[o.Topic], e.Group, o.Topic, o.Partition, o.Metadata)
		// One pending offset beside each stored one is always admitted, so that a running
		// application can commit at the limit, as it could without transactions.
		if e.Transaction != nil && t.pending.has(e.Group, o.Topic, o.Partition) {
			growth += pendingSize(e.Group, o.Topic, o.Metadata)
		}
	}
	switch {
	case size > maxCommitBytes:
		return protocol.ErrInvalidCommitOffsetSize
	case !t.mayGrow(e.Group, growth), t.uncommitted.isStuck(t.now):
		return protocol.ErrCoordinatorNotAvailable
	}
	return nil
}

// commit handles OffsetCommit and TxnOffsetCommit, from a member or from a client that uses
// the group only to store offsets.
func (t *turn) commit(to coordinator.Token, e Commit) {
	g := t.groups[e.Group]
	validator := anyGroup(g) // a nil classic group stands for none
	if modern := t.modern[e.Group]; modern != nil {
		validator = modern
	}
	if err := validator.validateCommit(&e); err != nil {
		t.refuse(to, err)
		return
	}
	if err := t.checkCommitSize(&e); err != nil {
		t.refuse(to, err)
		return
	}
	lossEpochs, ok := t.checkPositions(to, &e)
	if !ok {
		return
	}
	if e.Transaction != nil {
		t.inTransaction(*e.Transaction)
	} else if g != nil && (g.state == stable || g.state == preparing) {
		if m := g.byID[e.Member]; m != nil {
			t.session(g, m)
		}
	}
	now := nowMs(t.now)
	expire := int64(-1)
	if e.RetentionMs != -1 {
		expire = now + e.RetentionMs
	}
	t.out.Records = slices.Grow(t.out.Records, len(e.Offsets))
	answers, hasMirrors := make([]Committed, len(e.Offsets)), mirrorstate.IsActive(t.cfg.Broker.Image())
	for i, o := range e.Offsets {
		answers[i] = Committed{Topic: o.Topic, Partition: o.Partition}
		if javaLength(o.Metadata) > t.cfg.MaxMetadataBytes {
			answers[i].Err = protocol.ErrOffsetMetadataTooLarge
			continue
		}
		next := offset{
			topicID: o.ID, offset: o.Offset, leaderEpoch: o.LeaderEpoch, metadata: o.Metadata, commitMs: now, expireMs: expire,
			lossEpoch: lossEpochs[i],
		}
		if hasMirrors {
			next = next.withOrigin(t.originAfterCommit(e.Group, o.TopicIDPartition))
		}
		t.out.Records = append(t.out.Records, offsetRecord(e.Group, o.Topic, o.Partition, next))
	}
	t.reply(to, answers)
}

// javaLength is the length of a text as Java's String has it.
func javaLength(s string) int {
	n := 0
	for _, r := range s {
		n += max(utf16.RuneLen(r), 1)
	}
	return n
}

// validateCommit tells whether a commit fits the group; nil is a group that is
// not there.
func (g *group) validateCommit(e *Commit) error {
	switch {
	case g == nil && e.Generation < 0:
		return nil
	case g == nil && e.FromNine:
		return protocol.ErrGroupIDNotFound
	case g == nil:
		return protocol.ErrIllegalGeneration
	case e.Generation < 0 && g.state == empty:
		return nil // nobody is assigned anything
	}
	if e.Generation < 0 && e.Member == "" && e.Instance == nil {
		if e.Transaction != nil {
			return nil // before KIP-447, a producer did not know the member
		}
		return protocol.ErrUnknownMemberID
	}
	if err := g.validate(e.Member, e.Instance); err != nil {
		return err
	}
	if e.Generation != g.generation {
		return protocol.ErrIllegalGeneration
	}
	if g.state == completing && e.Transaction == nil {
		// Its partitions may be somebody else's when the leader has assigned.
		return protocol.ErrRebalanceInProgress
	}
	return nil
}

// deleteOffsets handles OffsetDelete (KIP-496): of a group that is empty, or of
// topics that its consumers do not subscribe to.
func (t *turn) deleteOffsets(to coordinator.Token, e DeleteOffsets) {
	if e.Group == "" {
		t.refuse(to, protocol.ErrInvalidGroupID)
		return
	}
	g := t.find(e.Group)
	if g == nil {
		t.refuse(to, protocol.ErrGroupIDNotFound)
		return
	}
	if err := g.checkOffsetDelete(); err != nil {
		t.refuse(to, err)
		return
	}
	answers := make([]Committed, len(e.Partitions))
	deleted := make(map[protocol.TopicPartition]bool)
	t.out.Split = true
	for i, p := range e.Partitions {
		answers[i] = Committed{Topic: p.Topic, Partition: p.Partition}
		if g.isSubscribed(p.Topic) {
			answers[i].Err = protocol.ErrGroupSubscribedToTopic
		} else if (t.offsets.has(e.Group, p) || t.pending.has(e.Group, p.Topic, p.Partition)) && !deleted[p] {
			deleted[p] = true
			t.out.Records = append(t.out.Records, offsetTombstone(e.Group, p.Topic, p.Partition))
		}
	}
	t.reply(to, answers)
}

// topicsDeleted removes the offsets of topics that are gone.
func (t *turn) topicsDeleted(topics map[string]protocol.UUID) {
	t.out.Split = true
	for topic := range topics {
		delete(t.hashes, topic)
	}
	for name := range t.all() {
		if g := t.modern[name]; g != nil && g.kind == Share {
			t.forgetDeletedTopics(g)
		}
		for _, topic := range slices.Sorted(maps.Keys(topics)) {
			of := t.offsets.of(name)[topic]
			for _, partition := range slices.Sorted(maps.Keys(of)) {
				if id := of[partition].topicID; id == protocol.ZeroUUID || id == topics[topic] {
					t.out.Records = append(t.out.Records, offsetTombstone(name, topic, partition))
				}
			}
		}
		for _, tp := range t.pending.partitions(name) {
			id, gone := topics[tp.Topic]
			stored := t.offsets.has(name, tp)
			pending := t.pending.of(offsetName{name, tp})
			if of := pending[len(pending)-1].offset.topicID; gone && !stored && (of == protocol.ZeroUUID || of == id) {
				t.out.Records = append(t.out.Records, offsetTombstone(name, tp.Topic, tp.Partition))
			}
		}
	}
}

// maxExpiryBytes limits the tombstones that are built before an append, beside those of one
// group. Each repeats the group ID, so they can be much larger than the state that they remove.
const maxExpiryBytes = 1 << 20

// SetExpiryClock keeps the machine from expiring offsets by a later time than the clock shows. It must
// be called before the first event.
func (m *Machine) SetExpiryClock(now func() time.Time) { m.expiryClock = now }

// expiryMs returns the time against which the age of offsets is measured.
func (t *turn) expiryMs() int64 {
	if t.expiryClock == nil {
		return nowMs(t.now)
	}
	return min(nowMs(t.now), nowMs(t.expiryClock()))
}

// expireOffsets removes the named groups' offsets that are older than they are kept, and then the
// groups without offsets that removable accepts.
func (t *turn) expireOffsets(names []string, removable func(anyGroup) bool) {
	t.out.Split = true
	expired, groups, bytes, expiryMs := 0, 0, 0, t.expiryMs()
	for ; len(names) > 0 && bytes < maxExpiryBytes; names = names[1:] {
		name, g, first := names[0], t.find(names[0]), len(t.out.Records)
		all := len(t.pending.byGroup[name]) == 0
		for tp, o := range t.offsets.sorted(name) {
			isExpired := g.isExpired(tp.Topic, o, expiryMs, t.cfg.Retention.Milliseconds())
			if !isExpired || t.pending.has(name, tp.Topic, tp.Partition) || t.keepsCopy(tp.Topic, o, expiryMs) {
				all = false
				continue
			}
			t.out.Records = append(t.out.Records, offsetTombstone(name, tp.Topic, tp.Partition))
			expired++
		}
		if all && removable(g) {
			t.add(g.tombstones()...)
			t.dropHistory(name)
			groups++
		}
		for _, r := range t.out.Records[first:] {
			bytes += len(r.Key)
		}
	}
	if expired > 0 || groups > 0 {
		t.log.Info().Int("offsets", expired).Int("groups", groups).Msg("offsets expired")
	}
	if len(names) > 0 {
		t.then(func(t *turn, err error) {
			if err == nil {
				t.expireOffsets(names, removable)
			}
		})
	}
}

// isExpired tells whether an offset has been kept for long enough (KIP-211).
// Offsets of topics that consumers subscribe to are kept as long as there is one.
func (g *group) isExpired(topic string, o offset, nowMs, retentionMs int64) bool {
	if g.isSubscribed(topic) {
		return false
	}
	base := o.commitMs
	switch {
	case g.protocolType == "":
	case g.state == empty:
		if g.sinceMs >= 0 {
			base = g.sinceMs
		}
	case g.protocolType == consumerType && g.subscribed != nil && g.state == stable:
	default:
		return false
	}
	return o.isExpired(base, nowMs, retentionMs)
}

// isExpired counts the retention from baseMs, unless the client has set an expiry.
func (o offset) isExpired(baseMs, nowMs, retentionMs int64) bool {
	if o.expireMs >= 0 {
		return nowMs >= o.expireMs
	}
	return nowMs-baseMs >= retentionMs
}
