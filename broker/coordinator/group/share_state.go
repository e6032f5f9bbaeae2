package group

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The events about the state that share coordinators keep for a share group (KIP-932). The
// group records each intention before the share coordinators are asked, so none of their state
// is forgotten. All fail with GROUP_ID_NOT_FOUND for a group of another type.
type (
	// SharesInitialized reports the share coordinators' response. The reply is nil. Partitions
	// that it does not confirm are tried again by a later heartbeat.
	SharesInitialized struct {
		Request  *kmsg.InitializeShareGroupStateRequest
		Response *kmsg.InitializeShareGroupStateResponse
	}
	// ListShares gets the initialized partitions as a map[protocol.UUID][]int32.
	ListShares struct{ Group string }
	// ResetShares sets start offsets of existing partitions in an empty group, which it creates if
	// necessary. The reply is a *kmsg.InitializeShareGroupStateRequest to send, as in
	// ShareHeartbeatResult.
	ResetShares struct {
		Group   string
		Offsets map[protocol.UUID]map[int32]int64
	}
	// DeleteShares begins to delete the state of topics in an empty group. The reply is a
	// *kmsg.DeleteShareGroupStateRequest to send, without the topics that have no state.
	DeleteShares struct {
		Group  string
		Topics []protocol.UUID
	}
	// SharesDeleted reports the topics whose state is gone. The reply is nil.
	SharesDeleted struct {
		Group  string
		Topics []protocol.UUID
	}
)

// shareSets is the content of a ShareState record.
type shareSets struct {
	initializing, initialized topicSets
	deleting                  topicSets // without partitions
	origins                   shareOrigins
}

type shareState struct {
	shareSets
	bytes int

	// Not persisted.
	copiedTopics map[protocol.UUID]bool // those with a start offset that a mirror may replace
	checkedEpoch int32                  // an assignment epoch that has all initialized partitions
	retryAt      time.Time              // of the partitions that are initializing
	// firstCounts has the number of partitions that each initializing topic had when it was new
	// to the group.
	firstCounts map[protocol.UUID]int32
	// requestEpochs has the state epoch of the last request for each initializing partition.
	requestEpochs map[sharePartition]int32
}

// topicSets has sorted partitions by topic. The slices are never modified.
type topicSets map[protocol.UUID]grouprecord.SharePartitions

func (s topicSets) add(id protocol.UUID, name string, partitions []int32) {
	all := slices.Concat(s[id].Partitions, partitions)
	slices.Sort(all)
	s[id] = grouprecord.SharePartitions{TopicID: id, TopicName: name, Partitions: slices.Compact(all)}
}

func (s topicSets) has(id protocol.UUID, partition int32) bool {
	_, ok := slices.BinarySearch(s[id].Partitions, partition)
	return ok
}

func (s topicSets) sorted() []grouprecord.SharePartitions {
	return slices.SortedFunc(maps.Values(s), func(a, b grouprecord.SharePartitions) int { return bytes.Compare(a.TopicID[:], b.TopicID[:]) })
}

// draft returns a copy to change and write.
func (s shareSets) draft() shareSets {
	next := shareSets{topicSets{}, topicSets{}, topicSets{}, shareOrigins{}}
	maps.Copy(next.initializing, s.initializing)
	maps.Copy(next.initialized, s.initialized)
	maps.Copy(next.deleting, s.deleting)
	maps.Copy(next.origins, s.origins)
	return next
}

// drop removes a topic, and reports whether it was there.
func (s shareSets) drop(id protocol.UUID) (found bool) {
	for _, set := range []topicSets{s.initializing, s.initialized, s.deleting} {
		_, ok := set[id]
		found = found || ok
		delete(set, id)
	}
	maps.DeleteFunc(s.origins, func(p sharePartition, _ origin) bool { return p.topicID == id })
	return found
}

func (g *modernGroup) shareRecord(s shareSets) coordinator.Record {
	value := grouprecord.ShareState{
		InitializingTopics: s.initializing.sorted(), InitializedTopics: s.initialized.sorted(), MirroredPartitions: s.origins.sorted(),
	}
	for _, topic := range s.deleting.sorted() {
		value.DeletingTopics = append(value.DeletingTopics, grouprecord.ShareTopic{TopicID: topic.TopicID, TopicName: topic.TopicName})
	}
	return g.record(grouprecord.ShareStateKey, "", grouprecord.Encode(&value))
}

func (g *modernGroup) setShareState(v *grouprecord.ShareState) {
	next, size := shareSets{}.draft(), 0
	add := func(set topicSets, id protocol.UUID, name string, partitions []int32) {
		set.add(id, name, partitions)
		size += shareTopicSize(name, len(partitions))
	}
	for _, topic := range v.InitializingTopics {
		add(next.initializing, topic.TopicID, topic.TopicName, topic.Partitions)
	}
	for _, topic := range v.InitializedTopics {
		add(next.initialized, topic.TopicID, topic.TopicName, topic.Partitions)
	}
	for _, topic := range v.DeletingTopics {
		add(next.deleting, topic.TopicID, topic.TopicName, nil)
	}
	g.share.copiedTopics = make(map[protocol.UUID]bool)
	for _, p := range v.MirroredPartitions {
		o := origin{mirrorgroups.Standing(p.Standing), p.SourceOffset}
		next.origins[sharePartition{p.TopicID, p.Partition}] = o
		size += shareOriginOverhead
		if o.standing == mirrorgroups.Copied {
			g.share.copiedTopics[p.TopicID] = true
		}
	}
	g.charge(size - g.share.bytes)
	maps.DeleteFunc(g.share.firstCounts, func(id protocol.UUID, _ int32) bool { return len(next.initializing[id].Partitions) == 0 })
	maps.DeleteFunc(g.share.requestEpochs, func(p sharePartition, _ int32) bool { return !next.initializing.has(p.topicID, p.partition) })
	g.share.shareSets, g.share.bytes, g.share.checkedEpoch = next, size, 0
}

func allPartitions(topic *metadata.Topic) []int32 {
	partitions := make([]int32, topic.NumPartitions())
	for i := range partitions {
		partitions[i] = int32(i)
	}
	return partitions
}

// initializeNewShares starts to initialize the subscribed partitions that have no state yet.
// The partitions of a topic that is new to the group follow share.auto.offset.reset. Those that
// are added later start at offset 0, so the group misses none of their records. A coordinator
// that takes over an unfinished initialization cannot tell the two apart, and also chooses 0.
func (t *turn) initializeNewShares(g *modernGroup) *kmsg.InitializeShareGroupStateRequest {
	retry, wanted := !t.now.Before(g.share.retryAt), topicSets{}
	for name := range g.topics {
		topic, ok := t.cfg.Broker.Image().Topic(name)
		if !ok || len(g.share.initialized[topic.ID].Partitions) >= topic.NumPartitions() {
			continue
		}
		if missing := slices.DeleteFunc(allPartitions(topic), func(p int32) bool {
			return g.share.initialized.has(topic.ID, p) || (!retry && g.share.initializing.has(topic.ID, p))
		}); len(missing) > 0 {
			wanted.add(topic.ID, name, missing)
		}
	}
	copies := t.subscribedCopies(g)
	if len(wanted)+len(copies) == 0 {
		return nil
	}
	next := g.share.draft()
	next.origins.markUsed(copies)
	if len(wanted) == 0 {
		t.add(g.shareRecord(next))
		return nil
	}
	if g.share.firstCounts == nil {
		g.share.firstCounts = make(map[protocol.UUID]int32)
	}
	for id, topic := range wanted {
		if len(g.share.initialized[id].Partitions)+len(g.share.initializing[id].Partitions) == 0 {
			g.share.firstCounts[id] = int32(len(topic.Partitions))
		}
	}
	return t.initializeShares(g, next, wanted, func(p sharePartition) (epoch int32, start int64) {
		if p.partition < g.share.firstCounts[p.topicID] {
			start = -1
		}
		return g.requestEpoch(p), start
	})
}

// requestEpoch returns the state epoch with which a partition is being initialized. A retry keeps the epoch, because
// a share coordinator takes a higher epoch for a reset. No request of an earlier coordinator has a higher epoch.
func (g *modernGroup) requestEpoch(p sharePartition) int32 {
	if epoch, ok := g.share.requestEpochs[p]; ok {
		return epoch
	}
	return g.epoch
}

// initializeShares writes a draft in which some partitions are initializing, and returns the request for that.
func (t *turn) initializeShares(g *modernGroup, next shareSets, wanted topicSets, stateOf func(sharePartition) (epoch int32, start int64)) *kmsg.InitializeShareGroupStateRequest {
	if g.share.requestEpochs == nil {
		g.share.requestEpochs = make(map[sharePartition]int32)
	}
	req := &kmsg.InitializeShareGroupStateRequest{GroupID: g.name}
	for _, topic := range wanted.sorted() {
		next.initializing.add(topic.TopicID, topic.TopicName, topic.Partitions)
		delete(next.deleting, topic.TopicID)
		r := kmsg.InitializeShareGroupStateRequestTopic{TopicID: topic.TopicID}
		for _, p := range topic.Partitions {
			partition := sharePartition{topic.TopicID, p}
			epoch, start := stateOf(partition)
			g.share.requestEpochs[partition] = epoch
			r.Partitions = append(r.Partitions, kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: p, StateEpoch: epoch, StartOffset: start})
		}
		req.Topics = append(req.Topics, r)
	}
	t.add(g.shareRecord(next))
	g.share.retryAt = t.now.Add(t.settingsOf(g).Share.InitializeRetry)
	return req
}

// isSuperseded reports whether a request with a higher state epoch may be under way for one of the partitions. It
// would erase the acknowledgements of members, so the partitions must not be assigned before its response.
func (g *modernGroup) isSuperseded(req *kmsg.InitializeShareGroupStateRequest) bool {
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			if g.share.initializing.has(topic.TopicID, p.Partition) && p.StateEpoch < g.requestEpoch(sharePartition{topic.TopicID, p.Partition}) {
				return true
			}
		}
	}
	return false
}

func (t *turn) sharesInitialized(to coordinator.Token, e SharesInitialized) {
	g, err := t.modernOf(e.Request.GroupID, Share)
	if err != nil {
		t.refuse(to, err)
		return
	}
	if g.isSuperseded(e.Request) {
		t.refuse(to, protocol.Errorf(protocol.ErrFencedStateEpoch, "The group has changed during the request; try again."))
		return
	}
	next, confirmed := g.share.draft(), 0
	if e.Response == nil {
		e.Response = &kmsg.InitializeShareGroupStateResponse{}
	}
	for _, topic := range e.Response.Topics {
		id, pending := protocol.UUID(topic.TopicID), next.initializing[topic.TopicID]
		var done []int32
		for _, p := range topic.Partitions {
			// Its deletion may have begun meanwhile.
			if p.ErrorCode == 0 && next.initializing.has(id, p.Partition) {
				done = append(done, p.Partition)
			}
			if protocol.Error(p.ErrorCode) == protocol.ErrFencedStateEpoch {
				delete(g.share.requestEpochs, sharePartition{id, p.Partition}) // Only a higher epoch can succeed.
			}
		}
		confirmed += len(done)
		if len(done) == 0 {
			continue
		}
		next.initialized.add(id, pending.TopicName, done)
		pending.Partitions = slices.DeleteFunc(slices.Clone(pending.Partitions), func(p int32) bool { return next.initialized.has(id, p) })
		next.initializing[id] = pending
		if len(pending.Partitions) == 0 {
			delete(next.initializing, id)
		}
	}
	if confirmed > 0 {
		t.add(g.shareRecord(next))
	}
	for _, topic := range e.Request.Topics {
		confirmed -= len(topic.Partitions)
	}
	if confirmed < 0 {
		g.share.retryAt = time.Time{}
	}
	t.reply(to, nil)
}

func (t *turn) listShares(to coordinator.Token, name string) {
	g, err := t.modernOf(name, Share)
	if err != nil {
		t.refuse(to, err)
		return
	}
	partitions := make(map[protocol.UUID][]int32)
	for id, topic := range g.share.initialized {
		partitions[id] = topic.Partitions
	}
	t.reply(to, partitions)
}

// requireEmpty passes on the result of a lookup if the group has no members.
func requireEmpty(g *modernGroup, err error) (*modernGroup, error) {
	if err == nil && len(g.members) > 0 {
		return nil, protocol.Errorf(protocol.ErrNonEmptyGroup, "The group is not empty.") // kafka-share-groups prints it
	}
	return g, err
}

func (t *turn) resetShares(to coordinator.Token, e ResetShares) {
	g, err := requireEmpty(t.groupToJoin(e.Group, Share))
	wanted, growth := t.partitionsOf(e.Offsets), 0
	for _, topic := range wanted {
		growth += shareTopicSize(topic.TopicName, len(topic.Partitions))
	}
	switch {
	case err != nil:
		t.refuse(to, err)
	case !t.mayGrow(e.Group, growth):
		t.refuse(to, errMemoryLimit)
	default:
		next := g.share.draft()
		next.origins.markUsed(wanted)
		t.reply(to, t.setStartOffsets(g, next, e.Offsets))
	}
}

// partitionsOf leaves out the topics that do not exist.
func (t *turn) partitionsOf(starts map[protocol.UUID]map[int32]int64) topicSets {
	partitions := topicSets{}
	for id, offsets := range starts {
		if topic, ok := t.cfg.Broker.Image().TopicByID(id); ok && len(offsets) > 0 {
			partitions.add(id, topic.Name, slices.Collect(maps.Keys(offsets)))
		}
	}
	return partitions
}

// setStartOffsets is initializeShares with a new state epoch, which fences the writes of leaders that still have the old state.
func (t *turn) setStartOffsets(g *modernGroup, next shareSets, starts map[protocol.UUID]map[int32]int64) *kmsg.InitializeShareGroupStateRequest {
	epoch := g.epoch
	if len(g.shareTopics()) > 0 {
		epoch++
		t.add(g.epochRecord(epoch, g.metadataHash))
	}
	return t.initializeShares(g, next, t.partitionsOf(starts), func(p sharePartition) (int32, int64) {
		return epoch, starts[p.topicID][p.partition]
	})
}

func (t *turn) deleteShares(to coordinator.Token, e DeleteShares) {
	if g, err := requireEmpty(t.modernOf(e.Group, Share)); err != nil {
		t.refuse(to, err)
	} else {
		t.reply(to, t.beginShareDeletion(g, e.Topics))
	}
}

// beginShareDeletion records that topics are being deleted, and returns the request for that.
// Share coordinators drop the state of deleted topics by themselves.
func (t *turn) beginShareDeletion(g *modernGroup, topics []protocol.UUID) *kmsg.DeleteShareGroupStateRequest {
	next, req, seen := g.share.draft(), &kmsg.DeleteShareGroupStateRequest{GroupID: g.name}, make(map[protocol.UUID]bool)
	for _, id := range topics {
		topic, ok := t.cfg.Broker.Image().TopicByID(id)
		if !ok || seen[id] || !next.drop(id) {
			continue
		}
		seen[id] = true
		next.deleting.add(id, topic.Name, nil)
		r := kmsg.DeleteShareGroupStateRequestTopic{TopicID: id}
		for _, p := range allPartitions(topic) {
			r.Partitions = append(r.Partitions, kmsg.DeleteShareGroupStateRequestTopicPartition{Partition: p})
		}
		req.Topics = append(req.Topics, r)
	}
	if len(req.Topics) > 0 {
		t.add(g.shareRecord(next))
	}
	return req
}

// shareTopics returns the topics for which the group may have state.
func (g *modernGroup) shareTopics() (ids []protocol.UUID) {
	for _, topic := range slices.Concat(g.share.initializing.sorted(), g.share.initialized.sorted(), g.share.deleting.sorted()) {
		ids = append(ids, topic.TopicID)
	}
	return ids
}

func (t *turn) sharesDeleted(to coordinator.Token, e SharesDeleted) {
	g, err := t.modernOf(e.Group, Share)
	if err != nil {
		t.refuse(to, err)
		return
	}
	next := g.share.draft()
	for _, id := range e.Topics {
		delete(next.deleting, id)
	}
	if len(next.deleting) < len(g.share.deleting) {
		t.add(g.shareRecord(next))
	}
	t.reply(to, nil)
}

// forgetDeletedTopics removes topics that no longer exist from a share group's state.
func (t *turn) forgetDeletedTopics(g *modernGroup) {
	next, changed := g.share.draft(), false
	for _, id := range g.shareTopics() {
		if _, ok := t.cfg.Broker.Image().TopicByID(id); !ok {
			changed = next.drop(id) || changed
		}
	}
	if changed {
		t.add(g.shareRecord(next))
	}
}
