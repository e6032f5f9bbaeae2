package grouprecord

import "github.com/klamm/klamm/protocol"

// The fields have Kafka's names, from which Text derives its output.

// ConsumerGroup has the epoch of a consumer group, and a hash of its subscribed topics.
type ConsumerGroup struct {
	Epoch        int32
	MetadataHash int64 `kafka:"tag=0"`
}

// consumerTopics is the predecessor of the hash.
type consumerTopics struct {
	Topics []struct {
		TopicID           protocol.UUID
		TopicName         string
		NumPartitions     int32
		PartitionMetadata []struct {
			Partition int32
			Racks     []string
		}
	}
}

// ConsumerMember is the subscription of a member of a consumer group.
type ConsumerMember struct {
	InstanceID, RackID    *string
	ClientID, ClientHost  string
	SubscribedTopicNames  []string
	SubscribedTopicRegex  *string
	RebalanceTimeoutMs    int32
	ServerAssignor        *string
	ClassicMemberMetadata *ClassicMember `kafka:"tag=0"`
}

// ClassicMember describes a member of a consumer group that uses the classic protocol.
type ClassicMember struct {
	SessionTimeoutMs   int32
	SupportedProtocols []ClassicProtocol
}

// ClassicProtocol is an assignor of a classic member, with its subscription.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

// TargetEpoch is the group epoch for which the target assignment was computed.
type TargetEpoch struct {
	AssignmentEpoch     int32
	AssignmentTimestamp int64 `kafka:"tag=0"`
}

// Target is the target assignment of a member of a consumer or share group.
type Target struct{ TopicPartitions []Partitions }

// Partitions are partitions of one topic.
type Partitions struct {
	TopicID    protocol.UUID
	Partitions []int32
	// AssignmentEpochs has the member epoch in which each was assigned (KIP-1251). Only
	// ConsumerCurrent has them.
	AssignmentEpochs []int32 `kafka:"tag=0"`
}

// ConsumerCurrent is a member's progress towards its target assignment.
type ConsumerCurrent struct {
	MemberEpoch, PreviousMemberEpoch                int32
	State                                           int8
	AssignedPartitions, PartitionsPendingRevocation []Partitions
}

// Regex has the topics that match a pattern, and the metadata offset and time of the match.
type Regex struct {
	Topics             []string
	Version, Timestamp int64
}

// ShareGroup is like ConsumerGroup.
type ShareGroup struct {
	Epoch        int32
	MetadataHash int64
}

// ShareMember is the subscription of a member of a share group.
type ShareMember struct {
	RackID               *string
	ClientID, ClientHost string
	SubscribedTopicNames []string
}

// ShareCurrent is the assignment of a member of a share group.
type ShareCurrent struct {
	MemberEpoch, PreviousMemberEpoch int32
	State                            int8
	AssignedPartitions               []Partitions
}

// ShareState lists the partitions for which share coordinators may have state of the group.
type ShareState struct {
	InitializingTopics, InitializedTopics []SharePartitions
	DeletingTopics                        []ShareTopic
	// MirroredPartitions is klamm's own field, wire.Moved.
	MirroredPartitions []MirroredShare `kafka:"tag=10301"`
}

// MirroredShare says where the start offset of a mirrored partition comes from. Package mirrorgroups defines the values.
type MirroredShare struct {
	TopicID      protocol.UUID
	Partition    int32
	Standing     int8
	SourceOffset int64
}

// SharePartitions are partitions of one topic in ShareState.
type SharePartitions struct {
	TopicID    protocol.UUID
	TopicName  string
	Partitions []int32
}

// ShareTopic is a whole topic in ShareState.
type ShareTopic struct {
	TopicID   protocol.UUID
	TopicName string
}

// StreamsGroup is like ConsumerGroup, with the other inputs of the assignment.
type StreamsGroup struct {
	Epoch                          int32
	MetadataHash                   int64
	ValidatedTopologyEpoch         int32      `kafka:"tag=0,default=-1"`
	LastAssignmentConfigs          []KeyValue `kafka:"tag=1"`
	StoredDescriptionTopologyEpoch int32      `kafka:"tag=2,default=-1"`
	FailedDescriptionTopologyEpoch int32      `kafka:"tag=3,default=-1"`
}

// KeyValue is a config or a client tag.
type KeyValue struct{ Key, Value string }

// StreamsMember describes a member of a streams group.
type StreamsMember struct {
	InstanceID, RackID                *string
	ClientID, ClientHost              string
	RebalanceTimeoutMs, TopologyEpoch int32
	ProcessID                         string
	UserEndpoint                      *Endpoint
	ClientTags                        []KeyValue
}

// Endpoint is where a member serves interactive queries.
type Endpoint struct {
	Host string
	Port uint16
}

// StreamsTarget is the target assignment of a member of a streams group.
type StreamsTarget struct{ ActiveTasks, StandbyTasks, WarmupTasks []Tasks }

// Tasks are tasks of one subtopology.
type Tasks struct {
	SubtopologyID string
	Partitions    []int32
	// AssignmentEpochs is as in Partitions. Only the active tasks of StreamsCurrent have them.
	AssignmentEpochs []int32 `kafka:"tag=0"`
}

// StreamsCurrent is like ConsumerCurrent. Its states start at 1.
type StreamsCurrent struct {
	MemberEpoch, PreviousMemberEpoch                                                          int32
	State                                                                                     int8
	ActiveTasks, StandbyTasks, WarmupTasks                                                    []Tasks
	ActiveTasksPendingRevocation, StandbyTasksPendingRevocation, WarmupTasksPendingRevocation []Tasks
}

// Topology is the topology of a streams group.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology that has one task per partition of its sources.
type Subtopology struct {
	SubtopologyID                  string
	SourceTopics, SourceTopicRegex []string
	StateChangelogTopics           []InternalTopic
	RepartitionSinkTopics          []string
	RepartitionSourceTopics        []InternalTopic
	CopartitionGroups              []CopartitionGroup
}

// InternalTopic is a topic that the broker creates. Zero stands for an unspecified number.
type InternalTopic struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	TopicConfigs      []KeyValue
}

// CopartitionGroup has indexes of a subtopology's topics that need equally many partitions.
type CopartitionGroup struct{ SourceTopics, SourceTopicRegex, RepartitionSourceTopics []int16 }
