package group

import (
	"iter"
	"maps"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// offsetStore holds the committed offsets of a partition's groups. It knows groups only by
// name, so the offsets stay when a group changes its protocol.
type offsetStore struct {
	byGroup map[string]*groupOffsets
	memory  *Memory
}

type groupOffsets struct {
	byTopic map[string]map[int32]offset
	bytes   int // charged in memory
}

// of returns a group's offsets by topic and partition, or nil.
func (s *offsetStore) of(group string) map[string]map[int32]offset {
	if g := s.byGroup[group]; g != nil {
		return g.byTopic
	}
	return nil
}

func (s *offsetStore) bytes(group string) int {
	if g := s.byGroup[group]; g != nil {
		return g.bytes
	}
	return 0
}

func (s *offsetStore) has(group string, tp protocol.TopicPartition) bool {
	_, ok := s.of(group)[tp.Topic][tp.Partition]
	return ok
}

// find returns a partition's offset, unless it belongs to an earlier topic of the same name.
func (s *offsetStore) find(group string, p TopicIDPartition) (offset, bool) {
	o, ok := s.of(group)[p.Topic][p.Partition]
	if !o.belongsTo(p.ID) {
		return offset{}, false
	}
	return o, ok
}

// belongsTo reports whether an offset may be that of a topic. Either ID may be unknown.
func (o offset) belongsTo(topicID protocol.UUID) bool {
	return o.topicID == protocol.ZeroUUID || topicID == protocol.ZeroUUID || o.topicID == topicID
}

// sorted returns a group's offsets by topic and partition.
func (s *offsetStore) sorted(group string) iter.Seq2[protocol.TopicPartition, offset] {
	return func(yield func(protocol.TopicPartition, offset) bool) {
		byTopic := s.of(group)
		for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
			for _, partition := range slices.Sorted(maps.Keys(byTopic[topic])) {
				if !yield(protocol.TopicPartition{Topic: topic, Partition: partition}, byTopic[topic][partition]) {
					return
				}
			}
		}
	}
}

func (s *offsetStore) put(name offsetName, o offset) {
	g := s.byGroup[name.group]
	if g == nil {
		g = &groupOffsets{byTopic: make(map[string]map[int32]offset)}
		s.byGroup[name.group] = g
	}
	of := g.byTopic[name.Topic]
	if of == nil {
		of = make(map[int32]offset)
		g.byTopic[name.Topic] = of
		s.charge(g, topicOverhead)
	}
	s.charge(g, offsetGrowth(of, name.group, name.Topic, name.Partition, o.metadata))
	of[name.Partition] = o
}

func (s *offsetStore) drop(name offsetName) {
	of := s.of(name.group)[name.Topic]
	o, ok := of[name.Partition]
	if !ok {
		return
	}
	g := s.byGroup[name.group]
	delete(of, name.Partition)
	s.charge(g, -offsetSize(name.group, name.Topic, o.metadata))
	if len(of) == 0 {
		delete(g.byTopic, name.Topic)
		s.charge(g, -topicOverhead)
	}
	if len(g.byTopic) == 0 {
		delete(s.byGroup, name.group)
	}
}

func (s *offsetStore) charge(g *groupOffsets, bytes int) {
	g.bytes += bytes
	s.memory.Add(int64(bytes))
}

func (s *offsetStore) release() {
	for _, g := range s.byGroup {
		s.charge(g, -g.bytes)
	}
}

// offsetGrowth returns the bytes that storing an offset adds to the offsets of one
// topic in a group.
func offsetGrowth(of map[int32]offset, group, topic string, partition int32, metadata string) int {
	if old, ok := of[partition]; ok {
		return len(metadata) - len(old.metadata)
	}
	return offsetSize(group, topic, metadata)
}
