package mirror

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// brokerList has the addresses of a source's brokers, by ID.
type brokerList map[int32]string

func (l brokerList) has(address string) bool {
	for _, listed := range l {
		if listed == address {
			return true
		}
	}
	return false
}

// hasAll reports whether the list has every broker ID of another.
func (l brokerList) hasAll(other brokerList) bool {
	for id := range other {
		if l[id] == "" {
			return false
		}
	}
	return true
}

// brokerMetadata is the Metadata response of the broker at an address.
type brokerMetadata struct {
	cluster
	address string
	brokers brokerList
	// requested has the topics of the request, or is nil for all.
	requested []string
}

func newBrokerMetadata(address string, requested []string, resp *kmsg.MetadataResponse) brokerMetadata {
	got := brokerMetadata{
		cluster:   cluster{topics: make(map[string]*kmsg.MetadataResponseTopic, len(resp.Topics)), hasEpochs: resp.Version >= 9},
		address:   address,
		brokers:   make(brokerList, len(resp.Brokers)),
		requested: requested,
	}
	for _, b := range resp.Brokers {
		got.brokers[b.NodeID] = protocol.JoinAddress(b.Host, b.Port)
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
			got.topics[*t.Topic] = t
		}
	}
	return got
}

// view is the accepted metadata of a source. A Metadata response has no offset or time, so only two things show
// which of two brokers is behind: leader epochs rise, and a cluster stops listing a broker that is cut off from it.
type view struct {
	// brokers is from the last accepted response, and origin is the address that has sent it.
	brokers brokerList
	origin  string
	epochs  map[string]topicEpochs
	// version rises when the brokers change or a probe finds newer metadata. Any leader may then have changed.
	version int
}

// topicEpochs has the leader epochs of a topic, by partition.
type topicEpochs struct {
	id     protocol.UUID
	epochs []int32
}

func (v *view) accept(got brokerMetadata) {
	if !maps.Equal(v.brokers, got.brokers) {
		v.version++
	}
	v.brokers, v.origin = got.brokers, got.address
	if v.epochs == nil {
		v.epochs = make(map[string]topicEpochs)
	}
	if got.requested == nil {
		maps.DeleteFunc(v.epochs, func(name string, _ topicEpochs) bool { return got.topics[name] == nil })
	}
	for name, t := range got.topics {
		if !got.hasEpochs || len(t.Partitions) == 0 {
			delete(v.epochs, name)
			continue
		}
		epochs := v.epochs[name].epochs[:0]
		for i := range t.Partitions {
			epochs = append(epochs, t.Partitions[i].LeaderEpoch)
		}
		v.epochs[name] = topicEpochs{t.TopicID, epochs}
	}
}

// compareEpochs reports whether a response has a higher leader epoch than the view, and whether it has a lower one.
// It skips a topic that was created again.
func (v *view) compareEpochs(got brokerMetadata) (higher, lower bool) {
	for name, t := range got.topics {
		known := v.epochs[name]
		if !got.hasEpochs || known.id != t.TopicID {
			continue
		}
		for i := range min(len(known.epochs), len(t.Partitions)) {
			if epoch, before := t.Partitions[i].LeaderEpoch, known.epochs[i]; min(epoch, before) >= 0 {
				higher, lower = higher || epoch > before, lower || epoch < before
			}
		}
	}
	return higher, lower
}

// isStale reports whether a response seems older than the view: a leader epoch has fallen,
// or an unlisted address lists further brokers, as a broker does that is unaware of being fenced.
func (v *view) isStale(got brokerMetadata) bool {
	_, lower := v.compareEpochs(got)
	isTrusted := len(v.brokers) == 0 || got.address == v.origin || v.brokers.has(got.address)
	return lower || (!isTrusted && !v.brokers.hasAll(got.brokers))
}

// isNewer reports whether another broker's response is newer than the view: a leader epoch has risen, or a listed
// broker has dropped the view's origin. If the origin is an alias, any dropped broker may be behind it.
func (v *view) isNewer(got brokerMetadata) bool {
	if higher, lower := v.compareEpochs(got); higher || lower {
		return !lower
	}
	isMember := v.brokers.has(got.address) && got.brokers.has(got.address)
	return isMember && !got.brokers.has(v.origin) && !got.brokers.hasAll(v.brokers)
}
