package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/broker/internal/group/topology"
	"github.com/klamm/klamm/protocol"
)

// streamsState is what a streams group has beyond the other modern groups (KIP-1071).
type streamsState struct {
	topology *grouprecord.Topology // nil until a member has supplied it
	required []string              // its topics, sorted
	readers  map[string]string     // subtopology IDs by source topic
	bytes    int
	// validatedEpoch is the topology's epoch if its topics were complete at the group epoch, or −1.
	validatedEpoch int32
	configs        []grouprecord.KeyValue // as of the group epoch
	// These belong to a plugin of Kafka's. They are only passed on.
	storedDescription, failedDescription int32

	// Not persisted.
	layout        *topology.Layout
	layoutHash    int64
	layoutOffset  int64 // of the image with which layoutHash was last compared
	starting      bool  // it is in its initial rebalance delay
	shutdownBy    string
	endpointEpoch int32
}

func (s *streamsState) isValidated() bool {
	return s.topology != nil && s.topology.Epoch == s.validatedEpoch
}

// setTopology replays a topology of the given encoded size, or its tombstone.
func (g *modernGroup) setTopology(t *grouprecord.Topology, size int) error {
	s := &g.streams
	g.charge(-s.bytes)
	s.topology, s.required, s.readers, s.bytes, s.layout = nil, nil, nil, 0, nil
	if t == nil {
		return nil
	}
	if err := topology.Validate(t); err != nil {
		return err
	}
	s.topology, s.required, s.readers, s.bytes = t, topology.Required(t), make(map[string]string), topologySize(size)
	g.charge(s.bytes)
	for i := range t.Subtopologies {
		for _, topic := range topology.Sources(&t.Subtopologies[i]) {
			s.readers[topic] = t.Subtopologies[i].SubtopologyID
		}
	}
	return nil
}

// layoutOf applies the topology, which must be set, to the current image.
func (m *Machine) layoutOf(s *streamsState) *topology.Layout {
	img := m.cfg.Broker.Image()
	if s.layout != nil && s.layoutOffset == img.Offset() {
		return s.layout
	}
	if hash := m.metadataHash(img, s.required); s.layout == nil || hash != s.layoutHash {
		s.layoutHash, s.layout = hash, topology.Configure(s.topology, func(name string) (int32, bool) {
			n := partitionCount(img, []string{name})
			return int32(n), n > 0
		})
	}
	s.layoutOffset = img.Offset()
	return s.layout
}

// CheckTopology returns an error unless a streams group can have the topology.
func CheckTopology(t *kmsg.StreamsGroupHeartbeatRequestTopology) error {
	for _, s := range t.Subtopologies {
		if len(s.SourceTopicRegex) > 0 {
			return protocol.Errorf(protocol.ErrInvalidRequest, "Streams groups do not support patterns for source topics; use the classic protocol.")
		}
		names := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			names = append(names, topic.Topic)
		}
		for _, name := range names {
			if protocol.IsInternalTopic(name) || protocol.ValidateTopicName(name) != nil {
				return protocol.Errorf(protocol.ErrStreamsInvalidTopology, "A topology cannot use topic %.300q: the name is invalid or reserved.", name)
			}
		}
	}
	return topology.Validate(topologyOf(t))
}

func topologyOf(t *kmsg.StreamsGroupHeartbeatRequestTopology) *grouprecord.Topology {
	internal := func(topics []kmsg.TopicInfo) (all []grouprecord.InternalTopic) {
		for _, from := range topics {
			topic := grouprecord.InternalTopic{Name: from.Topic, Partitions: from.NumPartitions, ReplicationFactor: from.ReplicationFactor}
			for _, c := range from.Configs {
				topic.TopicConfigs = append(topic.TopicConfigs, grouprecord.KeyValue{Key: c.Key, Value: c.Value})
			}
			all = append(all, topic)
		}
		return all
	}
	result := &grouprecord.Topology{Epoch: t.Epoch}
	for _, from := range t.Subtopologies {
		s := grouprecord.Subtopology{
			SubtopologyID: from.SubtopologyID, SourceTopics: from.SourceTopics, RepartitionSinkTopics: from.RepartitionSinkTopics,
			StateChangelogTopics: internal(from.StateChangelogTopics), RepartitionSourceTopics: internal(from.RepartitionSourceTopics),
		}
		for _, g := range from.CopartitionGroups {
			s.CopartitionGroups = append(s.CopartitionGroups, grouprecord.CopartitionGroup{
				SourceTopics: g.SourceTopics, SourceTopicRegex: g.SourceTopicRegex, RepartitionSourceTopics: g.RepartitionSourceTopics,
			})
		}
		result.Subtopologies = append(result.Subtopologies, s)
	}
	return result
}

func sortedSubtopologies(t *grouprecord.Topology) []grouprecord.Subtopology {
	return slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b grouprecord.Subtopology) int {
		return strings.Compare(a.SubtopologyID, b.SubtopologyID)
	})
}

// canonical encodes a topology regardless of the order of its subtopologies.
func canonical(t *grouprecord.Topology) []byte {
	return grouprecord.Encode(&grouprecord.Topology{Epoch: t.Epoch, Subtopologies: sortedSubtopologies(t)})
}

func topicsToCreate(layout *topology.Layout) (topics []kmsg.CreateTopicsRequestTopic) {
	for _, missing := range layout.Missing {
		topic := kmsg.CreateTopicsRequestTopic{Topic: missing.Name, NumPartitions: missing.Partitions, ReplicationFactor: cmp.Or(missing.ReplicationFactor, -1)}
		for _, c := range missing.TopicConfigs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
		}
		topics = append(topics, topic)
	}
	return topics
}
