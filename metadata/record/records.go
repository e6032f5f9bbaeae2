package record

import (
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// Record is one metadata record: a pointer to one of the structs below.
type Record interface {
	// ID is the record's id in the frame.
	ID() int16
	// version returns the version to write at a level of metadata.version. It is the lowest that
	// holds the fields that are set, with the exceptions that Kafka makes. Fields that the level
	// does not support are omitted.
	version(level feature.Level) int16
	// walk visits the record's fields in the order of Kafka's schema.
	walk(v visitor, version int16)
}

// Endpoint is a listener as a broker or controller registers it.
type Endpoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// Address returns the endpoint's HOST:PORT.
func (e Endpoint) Address() string { return protocol.JoinAddress(e.Host, e.Port) }

// FeatureRange is the span of levels of a feature that a node supports.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// RegisterBroker registers a broker, or registers it again. A new registration is fenced.
type RegisterBroker struct {
	Caused
	BrokerID             protocol.NodeID
	IsMigratingZKBroker  bool
	IncarnationID        protocol.UUID
	BrokerEpoch          protocol.BrokerEpoch
	Endpoints            []Endpoint
	Features             []FeatureRange
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	LogDirs              []protocol.UUID
	CordonedLogDirs      []protocol.UUID // nil = null
	// ServedEpoch is that of metadata.Broker.
	ServedEpoch protocol.BrokerEpoch
}

// UnregisterBroker removes a broker's registration.
type UnregisterBroker struct {
	Caused
	BrokerID    protocol.NodeID
	BrokerEpoch protocol.BrokerEpoch
}

// Topic creates a topic; its Partition records follow in the same batch.
type Topic struct {
	Caused
	Name    string
	TopicID protocol.UUID
}

// Partition is the full state of one partition.
type Partition struct {
	Caused
	PartitionID      int32
	TopicID          protocol.UUID
	Replicas         []protocol.NodeID
	ISR              []protocol.NodeID
	RemovingReplicas []protocol.NodeID
	AddingReplicas   []protocol.NodeID
	Leader           protocol.NodeID
	LeaderRecovery   int8
	LeaderEpoch      protocol.LeaderEpoch
	PartitionEpoch   protocol.PartitionEpoch
	Directories      []protocol.UUID
	ELR              []protocol.NodeID // nil = null
	LastKnownELR     []protocol.NodeID // nil = null
	// The other fields are those of metadata.Partition. Only klamm's snapshots have them.
	UncleanEpoch     protocol.LeaderEpoch
	FormerISR        []protocol.NodeID
	UncleanElections []UncleanElection
}

// UncleanElection describes an election that may have lost committed records.
type UncleanElection struct {
	// LeaderEpoch is the epoch that began with the election.
	LeaderEpoch protocol.LeaderEpoch
	// From is the first offset of that epoch. Other records may have had the offsets from there on.
	// If the controller does not know it, it is UnknownOffset until a leader has reported it.
	From int64
	// To is the highest log end offset that any replica is known to have reached before the election.
	To int64
	// TimeMs is the time of the election by the controller's clock.
	TimeMs int64
	// MetadataOffset is the offset of the last image that lacks From.
	MetadataOffset int64
	// Acknowledged is set once an operator has accepted the loss. Reason is empty from then on.
	Acknowledged bool
	Reason       string
}

// UnknownOffset is the UncleanElection.From that no leader has reported yet.
const UnknownOffset = -1

// Config sets one config of a resource; a nil Value deletes it.
type Config struct {
	Caused
	ResourceType int8
	ResourceName string
	Name         string
	Value        *string
}

// LeaderUnchanged is the PartitionChange.Leader that keeps the current leader.
const LeaderUnchanged protocol.NodeID = -2

// RecoveryUnchanged is the PartitionChange.LeaderRecovery that keeps the current state.
const RecoveryUnchanged int8 = -1

// PartitionChange changes one partition. Nil fields are unchanged. Replaying it increments the
// partition epoch, and also the leader epoch unless Leader is LeaderUnchanged. NewPartitionChange
// sets the neutral values.
type PartitionChange struct {
	Caused
	PartitionID      int32
	TopicID          protocol.UUID
	ISR              []protocol.NodeID
	Leader           protocol.NodeID
	Replicas         []protocol.NodeID
	RemovingReplicas []protocol.NodeID
	AddingReplicas   []protocol.NodeID
	LeaderRecovery   int8
	ELR              []protocol.NodeID
	LastKnownELR     []protocol.NodeID
	Directories      []protocol.UUID
	// UncleanElections describes the election of this change, or completes earlier ones.
	UncleanElections []UncleanElection
}

// NewPartitionChange returns a change that leaves all fields unchanged.
func NewPartitionChange(topic protocol.UUID, partition int32) *PartitionChange {
	return &PartitionChange{
		TopicID: topic, PartitionID: partition,
		Leader: LeaderUnchanged, LeaderRecovery: RecoveryUnchanged,
	}
}

// FenceBroker fences a broker in old metadata versions.
type FenceBroker struct {
	BrokerID protocol.NodeID
	Epoch    protocol.BrokerEpoch
}

// UnfenceBroker unfences a broker in old metadata versions.
type UnfenceBroker struct {
	BrokerID protocol.NodeID
	Epoch    protocol.BrokerEpoch
}

// RemoveTopic deletes a topic, its partitions and its configs.
type RemoveTopic struct {
	Caused
	TopicID protocol.UUID
}

// FeatureLevel finalizes a level of a feature.
type FeatureLevel struct {
	Caused
	Name  string
	Level int16
	// StoreID names the cluster's objects in remote storage. Only feature.Remote has one.
	StoreID protocol.UUID
	// StoreMarked is set once a broker has found the marker object of that store.
	StoreMarked bool
}

// ProducerIDs allocates a block of producer IDs to a broker.
type ProducerIDs struct {
	BrokerID       protocol.NodeID
	BrokerEpoch    protocol.BrokerEpoch
	NextProducerID int64 // first id after the block
}

// BrokerRegistrationChange changes a registration in place.
type BrokerRegistrationChange struct {
	Caused
	BrokerID             protocol.NodeID
	BrokerEpoch          protocol.BrokerEpoch
	Fenced               int8 // 1 fence, −1 unfence, 0 unchanged
	InControlledShutdown int8 // 1 in controlled shutdown, 0 unchanged
	LogDirs              []protocol.UUID
	CordonedLogDirs      []protocol.UUID // nil (null) means unchanged
}

// NoOp advances an idle log.
type NoOp struct{}

// BeginTransaction starts a metadata transaction: many batches, applied at its end.
type BeginTransaction struct {
	Name *string
}

// EndTransaction applies the transaction.
type EndTransaction struct{}

// AbortTransaction discards the transaction.
type AbortTransaction struct {
	Reason *string
}

// RegisterController registers a controller.
type RegisterController struct {
	Caused
	ControllerID     protocol.NodeID
	IncarnationID    protocol.UUID
	ZKMigrationReady bool
	Endpoints        []Endpoint
	Features         []FeatureRange
}

// ClearELR clears the eligible leader replicas of one topic, or of all topics if TopicName is
// empty.
type ClearELR struct {
	Caused
	TopicName string
}

// UnregisterController removes a controller's registration.
type UnregisterController struct {
	Caused
	ControllerID protocol.NodeID
}

// ZKMigrationState is the phase of a migration from ZooKeeper. Kafka 4 does not write it, but older
// logs contain it.
type ZKMigrationState struct {
	State int8
}
