package metadata

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Resource types of configs (ConfigResource.java).
const (
	ResourceTopic         int8 = 2
	ResourceBroker        int8 = 4
	ResourceBrokerLogger  int8 = 8
	ResourceClientMetrics int8 = 16
	ResourceGroup         int8 = 32
)

// Broker is a broker's registration. It is never modified once an image holds it.
type Broker struct {
	ID                   protocol.NodeID
	IncarnationID        protocol.UUID
	Epoch                protocol.BrokerEpoch
	Endpoints            []record.Endpoint
	Features             []record.FeatureRange
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	LogDirs              []protocol.UUID
	CordonedLogDirs      []protocol.UUID
	// ServedEpoch is the epoch of the last earlier registration that may have been unfenced. It is 0 once
	// this one has been, or if it is unknown. Kafka and older releases drop it, so it is not part of the Digest.
	ServedEpoch protocol.BrokerEpoch
}

// Controller is one controller's registration.
type Controller struct {
	ID            protocol.NodeID
	IncarnationID protocol.UUID
	Endpoints     []record.Endpoint
	Features      []record.FeatureRange
}

// Partition is the state of one partition. It is never modified once an image
// holds it.
type Partition struct {
	ID               int32
	Replicas         []protocol.NodeID
	Directories      []protocol.UUID // one per replica
	ISR              []protocol.NodeID
	ELR              []protocol.NodeID
	LastKnownELR     []protocol.NodeID
	RemovingReplicas []protocol.NodeID
	AddingReplicas   []protocol.NodeID
	Leader           protocol.NodeID // NoNode if the partition is offline
	LeaderRecovery   int8            // 0 recovered, 1 recovering (KIP-704)
	LeaderEpoch      protocol.LeaderEpoch
	PartitionEpoch   protocol.PartitionEpoch
	// UncleanEpoch is the leader epoch of the last election that may have lost committed
	// records, or 0. Replay derives it. A snapshot from Kafka or an older release lacks it,
	// so it is not part of the Digest.
	UncleanEpoch protocol.LeaderEpoch
	// FormerISR are the replicas that have left the ISR, the latest first. It is derived like
	// UncleanEpoch, and is reset by an unclean election or a change of min.insync.replicas.
	FormerISR []protocol.NodeID
	// UncleanElections are those that klamm's controllers have described. Like UncleanEpoch, they
	// are missing from a snapshot of Kafka or an older release.
	UncleanElections UncleanElections
}

// Resource identifies the owner of a config. The broker named "" is the cluster-wide default.
type Resource struct {
	Type int8
	Name string
}

func (r Resource) compare(o Resource) int {
	return cmp.Or(cmp.Compare(r.Type, o.Type), strings.Compare(r.Name, o.Name))
}

// Image is the state of the cluster at one offset of the metadata log. It is never modified once it
// is published, and is safe for concurrent use.
type Image struct {
	offset         int64
	epoch          protocol.ControllerEpoch
	timestampMs    int64
	featuresOffset int64
	nextProducerID int64

	features    table[featureEntry]
	brokers     table[brokerEntry]
	controllers table[*Controller]
	byName      table[nameEntry]
	byID        table[idEntry]
	configs     table[configEntry]
	quotas      table[quotaEntry]
	acls        table[*record.AccessControlEntry]
	aclIndex    table[aclEntry]
	scram       table[*record.UserScramCredential]
	tokens      table[*record.DelegationToken]

	assignments *assignments // not part of the state
}

type featureEntry struct {
	name   string
	level  int16
	store  protocol.UUID // only of feature.Remote
	marked bool          // the store has its marker
}

// brokerEntry repeats the ID, so that a lookup needs no Broker as its key.
type brokerEntry struct {
	id     protocol.NodeID
	broker *Broker
}

type nameEntry struct {
	name  string
	topic *Topic
}

type idEntry struct {
	id    protocol.UUID
	topic *Topic
}

// less gives the order of bytes.Compare, in a fraction of its time.
func (e idEntry) less(o idEntry) bool {
	if a, b := binary.BigEndian.Uint64(e.id[:8]), binary.BigEndian.Uint64(o.id[:8]); a != b {
		return a < b
	}
	return binary.BigEndian.Uint64(e.id[8:]) < binary.BigEndian.Uint64(o.id[8:])
}

// configEntry holds the configs of one resource. It is never empty and never modified.
type configEntry struct {
	resource Resource
	values   []configValue // sorted by key
}

type configValue struct{ key, value string }

// Empty returns the image of an empty log. Its offset is −1.
func Empty() *Image {
	return &Image{
		offset:         -1,
		featuresOffset: -1,
		timestampMs:    -1,
		features:       newTable(func(a, b featureEntry) bool { return a.name < b.name }),
		brokers:        newTable(func(a, b brokerEntry) bool { return a.id < b.id }),
		controllers:    newTable(func(a, b *Controller) bool { return a.ID < b.ID }),
		byName:         newTable(func(a, b nameEntry) bool { return a.name < b.name }),
		byID:           newTable(idEntry.less),
		configs:        newTable(func(a, b configEntry) bool { return a.resource.compare(b.resource) < 0 }),
		quotas:         newTable(func(a, b quotaEntry) bool { return a.entity.compare(b.entity) < 0 }),
		acls:           newTable(aclLess),
		aclIndex:       newTable(aclEntry.less),
		scram:          newTable(scramLess),
		tokens:         newTable(tokenLess),
		assignments:    new(assignments),
	}
}

// Offset returns the offset of the last record in the image, or −1.
func (img *Image) Offset() int64 { return img.offset }

// Epoch returns the controller epoch of the last record.
func (img *Image) Epoch() protocol.ControllerEpoch { return img.epoch }

// TimestampMs returns the timestamp of the last record's batch in Unix milliseconds, or −1.
func (img *Image) TimestampMs() int64 { return img.timestampMs }

// Topic returns the topic of that name.
func (img *Image) Topic(name string) (*Topic, bool) {
	e, ok := img.byName.get(nameEntry{name: name})
	return e.topic, ok
}

// TopicByID returns the topic of that id.
func (img *Image) TopicByID(id protocol.UUID) (*Topic, bool) {
	e, ok := img.byID.get(idEntry{id: id})
	return e.topic, ok
}

// Partition returns a partition by its topic's name.
func (img *Image) Partition(tp protocol.TopicPartition) (*Partition, bool) {
	t, ok := img.Topic(tp.Topic)
	if !ok {
		return nil, false
	}
	return t.Partition(tp.Partition)
}

// NumTopics returns the number of topics.
func (img *Image) NumTopics() int { return img.byName.len() }

// Topics yields all topics by name.
func (img *Image) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		img.byName.scan(func(e nameEntry) bool { return yield(e.topic) })
	}
}

// TopicsFrom yields the topics whose name is not less than name, by name.
func (img *Image) TopicsFrom(name string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		img.byName.ascend(nameEntry{name: name}, func(e nameEntry) bool { return yield(e.topic) })
	}
}

// Broker returns a broker's registration, fenced or not.
func (img *Image) Broker(id protocol.NodeID) (*Broker, bool) {
	e, ok := img.brokers.get(brokerEntry{id: id})
	return e.broker, ok
}

// Brokers yields all registrations by id.
func (img *Image) Brokers() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		img.brokers.scan(func(e brokerEntry) bool { return yield(e.broker) })
	}
}

// Controller returns a controller's registration.
func (img *Image) Controller(id protocol.NodeID) (*Controller, bool) {
	return img.controllers.get(&Controller{ID: id})
}

// Controllers yields all controllers by id.
func (img *Image) Controllers() iter.Seq[*Controller] {
	return func(yield func(*Controller) bool) { img.controllers.scan(yield) }
}

// PartitionsOn yields the partitions that have a replica on broker, by topic id
// and partition id. It visits every topic, but only the partitions of those that the broker may
// host. An index by broker would make that faster, and every creation and start several times slower.
func (img *Image) PartitionsOn(broker protocol.NodeID) iter.Seq2[*Topic, *Partition] {
	return func(yield func(*Topic, *Partition) bool) {
		img.byID.scan(func(e idEntry) bool {
			if !e.topic.hosts.mayContain(broker) {
				return true
			}
			for p := range e.topic.Partitions() {
				if slices.Contains(p.Replicas, broker) && !yield(e.topic, p) {
					return false
				}
			}
			return true
		})
	}
}

// Config returns the value of a resource's dynamic config.
func (img *Image) Config(res Resource, key string) (string, bool) {
	e, _ := img.configs.get(configEntry{resource: res})
	return configIn(e.values, key)
}

// configIn tests a few values for equality, which is cheaper than ordering keys with common prefixes.
func configIn(values []configValue, key string) (string, bool) {
	const few = 32
	if len(values) <= few {
		for i := range values {
			if values[i].key == key {
				return values[i].value, true
			}
		}
		return "", false
	}
	i, ok := findConfig(values, key)
	if !ok {
		return "", false
	}
	return values[i].value, true
}

// Configs yields a resource's dynamic configs, sorted by key.
func (img *Image) Configs(res Resource) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		e, _ := img.configs.get(configEntry{resource: res})
		for _, c := range e.values {
			if !yield(c.key, c.value) {
				return
			}
		}
	}
}

// ConfigResources yields the resources that have configs, by type and name.
func (img *Image) ConfigResources() iter.Seq[Resource] {
	return func(yield func(Resource) bool) {
		img.configs.scan(func(e configEntry) bool { return yield(e.resource) })
	}
}

// Feature returns the finalized level of a feature.
func (img *Image) Feature(name string) (int16, bool) {
	e, ok := img.features.get(featureEntry{name: name})
	return e.level, ok
}

// Level returns the finalized metadata.version, which limits the records that may be written. It
// returns the latest level if the log has not set one yet.
func (img *Image) Level() feature.Level {
	level, ok := img.Feature(feature.MetadataVersion)
	if !ok {
		return feature.Latest
	}
	return feature.Level(level)
}

// Features yields the finalized features by name.
func (img *Image) Features() iter.Seq2[string, int16] {
	return func(yield func(string, int16) bool) {
		img.features.scan(func(e featureEntry) bool { return yield(e.name, e.level) })
	}
}

// FinalizedFeaturesEpoch returns the offset of the last feature change, or −1.
func (img *Image) FinalizedFeaturesEpoch() int64 { return img.featuresOffset }

// NextProducerID returns the first producer ID that has not been allocated to a broker.
func (img *Image) NextProducerID() int64 { return img.nextProducerID }

// findConfig returns the index of key in values, or where to insert it.
func findConfig(values []configValue, key string) (int, bool) {
	return slices.BinarySearchFunc(values, key, func(c configValue, key string) int {
		return strings.Compare(c.key, key)
	})
}
