package group

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/protocol"
)

// The share coordinators have a share group's start offsets, and do not tell the group when they advance. So a
// copied start offset becomes the group's own as soon as a member subscribes to its topic, or a client resets it.

// shareOriginOverhead is the memory of one entry of shareOrigins.
const shareOriginOverhead = 96

type sharePartition struct {
	topicID   protocol.UUID
	partition int32
}

// shareOrigins has the origins of a share group's start offsets in mirrored topics.
type shareOrigins map[sharePartition]origin

func (s shareOrigins) sorted() (all []grouprecord.MirroredShare) {
	for p, o := range s {
		all = append(all, grouprecord.MirroredShare{TopicID: p.topicID, Partition: p.partition, Standing: int8(o.standing), SourceOffset: o.sourceOffset})
	}
	slices.SortFunc(all, func(a, b grouprecord.MirroredShare) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// markUsed makes the start offsets of some partitions the group's own.
func (s shareOrigins) markUsed(used topicSets) {
	for p, o := range s {
		if used.has(p.topicID, p.partition) {
			s[p] = o.afterUse()
		}
	}
}

// subscribedCopies returns the subscribed topics that still have a copied start offset.
func (t *turn) subscribedCopies(g *modernGroup) (subscribed topicSets) {
	for id := range g.share.copiedTopics {
		if topic, ok := t.cfg.Broker.Image().TopicByID(id); ok && g.isSubscribed(topic.Name) {
			if subscribed == nil {
				subscribed = topicSets{}
			}
			subscribed.add(id, topic.Name, allPartitions(topic))
		}
	}
	return subscribed
}

// appendShares adds a share group's partitions in some mirrored topics. Only an unfinished copy has an offset, which
// is the offset that it was to set.
func (g *modernGroup) appendShares(all []mirrorgroups.Position, topics map[string]MirroredTopic) []mirrorgroups.Position {
	for _, topic := range g.share.initialized.sorted() {
		if topics[topic.TopicName].ID != topic.TopicID {
			continue
		}
		for _, partition := range topic.Partitions {
			key := mirrorgroups.Key{Group: mirrorgroups.Text(g.name), Topic: topic.TopicName, Partition: partition, Share: true}
			stored := g.share.origins[sharePartition{topic.TopicID, partition}]
			p := stored.position(key)
			p.InUse = g.isSubscribed(topic.TopicName)
			p.Stale = !p.IsOwn() && g.share.initializing.has(topic.TopicID, partition) // its last copy is unfinished
			if p.Stale {
				p.Offset = stored.sourceOffset
			}
			all = append(all, p)
		}
	}
	return all
}

// changeShares makes all changes of one share group, or none. Its members may read other topics meanwhile.
func (t *turn) changeShares(name string, changes []mirrorgroups.Change, topics map[string]MirroredTopic, result *MirroredChanged) error {
	g, err := t.groupToJoin(name, Share)
	if err != nil {
		return err
	}
	next, starts, growth := g.share.draft(), make(map[protocol.UUID]map[int32]int64), 0
	for _, c := range changes {
		p, isInUse := sharePartition{topics[c.Topic].ID, c.Partition}, g.isSubscribed(c.Topic)
		isOwn := isInUse || (g.share.initialized.has(p.topicID, p.partition) && g.share.origins[p].standing != mirrorgroups.Copied)
		applies, err := checkChange(c, g.share.origins[p], isOwn, isInUse)
		if err != nil {
			return err
		}
		if !applies {
			continue
		}
		if c.Action == mirrorgroups.Delete {
			c.Offset = mirrorgroups.NoOffset // the group then follows share.auto.offset.reset
		}
		if _, exists := next.origins[p]; !exists {
			growth += shareOriginOverhead
		}
		next.origins[p] = originAfter(c)
		if c.Action != mirrorgroups.Mark {
			if starts[p.topicID] == nil {
				starts[p.topicID] = make(map[int32]int64)
			}
			starts[p.topicID][p.partition] = c.Offset
		}
	}
	switch {
	case !t.mayGrow(name, growth):
		return errMemoryLimit
	case len(starts) > 0:
		result.Initialize = append(result.Initialize, t.setStartOffsets(g, next, starts))
	case !maps.Equal(next.origins, g.share.origins):
		t.add(g.shareRecord(next))
	}
	return nil
}
