package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"unicode/utf16"

	"github.com/zeebo/xxh3"

	"github.com/klamm/klamm/metadata"
)

// subscribedTopics returns the group's topics, sorted, as they will be once some subscriptions
// are gone and another, which may be nil, has come. newMatches overrides the matches of patterns.
func (g *modernGroup) subscribedTopics(gone []*modernMember, come *subscription, newMatches map[string][]string) []string {
	if g.kind == Streams {
		return g.streams.required
	}
	topics, patterns := maps.Clone(g.topics), maps.Clone(g.patterns)
	count := func(s *subscription, by int) {
		for _, topic := range s.topics {
			topics.add(topic, by)
		}
		if s.pattern != "" {
			patterns.add(s.pattern, by)
		}
	}
	for _, m := range gone {
		count(&m.subscription, -1)
	}
	if come != nil {
		count(come, 1)
	}
	for pattern := range patterns {
		matches, ok := newMatches[pattern]
		if !ok {
			matches = g.matches[pattern]
		}
		count(&subscription{topics: matches}, 1)
	}
	return slices.Sorted(maps.Keys(topics))
}

// subscribedBy returns a test whether a unit is of a topic that exists and that a member
// subscribes to. Every task passes it.
func (g *modernGroup) subscribedBy(m *modernMember, img *metadata.Image) func(unit) bool {
	last, subscribed := "", g.kind == Streams
	return func(u unit) bool {
		if g.kind != Streams && u.source != last {
			topic, ok := img.TopicByID(sourceTopic(u.source))
			last, subscribed = u.source, ok && (contains(m.topics, topic.Name) || contains(g.matches[m.pattern], topic.Name))
		}
		return subscribed
	}
}

func contains(sorted []string, name string) bool {
	_, ok := slices.BinarySearch(sorted, name)
	return ok
}

// hashedTopic caches the hash of one version of a topic.
type hashedTopic struct {
	topic *metadata.Topic
	hash  uint64
}

// metadataHash is Kafka's hash over the topics that exist (KIP-1101), which must be sorted: XXH3
// of their hashes, little-endian. It must equal Kafka's, or a move between coordinators of the
// two kinds would cause a rebalance.
func (m *Machine) metadataHash(img *metadata.Image, topics []string) int64 {
	var hashes []byte
	for _, name := range topics {
		topic, ok := img.Topic(name)
		if !ok {
			continue
		}
		if m.hashes[name].topic != topic {
			m.hashes[name] = hashedTopic{topic, topicHash(img, topic)}
		}
		hashes = binary.LittleEndian.AppendUint64(hashes, m.hashes[name].hash)
	}
	if hashes == nil {
		return 0
	}
	return int64(xxh3.Hash(hashes))
}

// topicHash is XXH3 of this, little-endian. A string is UTF-16 followed by its length (int32).
//
//	0 (int8), the two halves of the ID (int64), name, number of partitions (int32)
//	per partition: its index (int32), and per replica with a rack, sorted: length (int32), rack
func topicHash(img *metadata.Image, topic *metadata.Topic) uint64 {
	le := binary.LittleEndian
	appendString := func(p []byte, chars []uint16) []byte {
		for _, c := range chars {
			p = le.AppendUint16(p, c)
		}
		return le.AppendUint32(p, uint32(len(chars)))
	}
	p := le.AppendUint64(le.AppendUint64([]byte{0}, binary.BigEndian.Uint64(topic.ID[:])), binary.BigEndian.Uint64(topic.ID[8:]))
	p = le.AppendUint32(appendString(p, utf16.Encode([]rune(topic.Name))), uint32(topic.NumPartitions()))
	for partition := range topic.Partitions() {
		p = le.AppendUint32(p, uint32(partition.ID))
		var racks [][]uint16
		for _, id := range partition.Replicas {
			if b, ok := img.Broker(id); ok && b.Rack != nil {
				racks = append(racks, utf16.Encode([]rune(*b.Rack)))
			}
		}
		slices.SortFunc(racks, slices.Compare)
		for _, rack := range racks {
			p = appendString(le.AppendUint32(p, uint32(len(rack))), rack)
		}
	}
	return xxh3.Hash(p)
}

// partitionCount is the number of partitions of the topics that exist.
func partitionCount(img *metadata.Image, topics []string) (n int) {
	for _, name := range topics {
		if topic, ok := img.Topic(name); ok {
			n += topic.NumPartitions()
		}
	}
	return n
}
