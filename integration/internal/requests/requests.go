// Package requests builds the Kafka requests that many tests send. A test that needs other values
// changes the fields of the result. Requests that take a topic's name and its ID work in every
// version; a test that sends an old version may pass NoID.
package requests

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

// TimeoutMs is the timeout of the requests that have one.
const TimeoutMs = 30_000

// NoID is the topic ID for versions that name their topics.
var NoID [16]byte

// The timestamps of ListOffsets that select the ends of a log.
const (
	Latest   = -1
	Earliest = -2
)

// The other timestamps of ListOffsets that are not times.
const (
	MaxTimestamp          = -3
	EarliestLocal         = -4
	LatestTiered          = -5
	EarliestPendingUpload = -6
)

// The types of ElectLeaders.
const (
	Preferred = 0
	Unclean   = 1
)

// Topic describes a new topic that the controller places. Each config is KEY=VALUE.
func Topic(name string, partitions int32, replicas int16, configs ...string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return topic
}

// TopicOn describes a new topic with the replicas of each partition.
func TopicOn(name string, assignment [][]int32, configs ...string) kmsg.CreateTopicsRequestTopic {
	topic := Topic(name, -1, -1, configs...)
	for i, replicas := range assignment {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	return topic
}

// CreateTopics creates topics.
func CreateTopics(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{TimeoutMillis: TimeoutMs, Topics: topics}
}

// DeleteTopics deletes topics by name.
func DeleteTopics(names ...string) *kmsg.DeleteTopicsRequest {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: TimeoutMs, TopicNames: names}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	return req
}

// Changes describes changes to the configs of a resource: KEY=VALUE sets, KEY deletes, KEY+=VALUE
// appends and KEY-=VALUE subtracts.
func Changes(kind kmsg.ConfigResourceType, name string, changes ...string) kmsg.IncrementalAlterConfigsRequestResource {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, change := range changes {
		key, value, set := strings.Cut(change, "=")
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: strings.TrimRight(key, "+-"), Value: &value}
		switch {
		case !set:
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		case strings.HasSuffix(key, "+"):
			config.Op = kmsg.IncrementalAlterConfigOpAppend
		case strings.HasSuffix(key, "-"):
			config.Op = kmsg.IncrementalAlterConfigOpSubtract
		}
		resource.Configs = append(resource.Configs, config)
	}
	return resource
}

// AlterConfigs applies changes with IncrementalAlterConfigs.
func AlterConfigs(resources ...kmsg.IncrementalAlterConfigsRequestResource) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: resources}
}

// DescribeConfigs describes some configs of a resource, or all if there are no keys.
func DescribeConfigs(kind kmsg.ConfigResourceType, name string, keys ...string) *kmsg.DescribeConfigsRequest {
	return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: keys}}}
}

// Batch encodes records. It panics if the options are invalid.
func Batch(options batch.Options, records ...batch.Record) batch.Batch {
	builder := batch.NewBuilder(options)
	for _, record := range records {
		builder.Append(record)
	}
	built, err := builder.Build()
	if err != nil {
		panic(err)
	}
	return built
}

// Produce writes batches to a partition with acks=all.
func Produce(topic string, id [16]byte, partition int32, batches []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: TimeoutMs, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batches}}},
	}}
}

// From describes a fetch of up to 1 MiB from an offset of a partition.
func From(partition int32, offset int64) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	return p
}

// Fetch reads up to 1 MiB as a consumer, without a session and without waiting.
func Fetch(topic string, id [16]byte, partitions ...kmsg.FetchRequestTopicPartition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 20
	if len(partitions) > 0 {
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: partitions}}
	}
	return req
}

// ListOffsets looks up a timestamp in partitions, as a consumer.
func ListOffsets(topic string, timestamp int64, partitions ...int32) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, partition := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, timestamp
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// DeleteRecords deletes a partition's records below an offset.
func DeleteRecords(topic string, partition int32, offset int64) *kmsg.DeleteRecordsRequest {
	return &kmsg.DeleteRecordsRequest{TimeoutMillis: TimeoutMs, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: offset}}},
	}}
}

// OffsetCommit commits one offset without being a member of the group.
func OffsetCommit(group, topic string, id [16]byte, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	req, p := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return req
}

// OffsetFetch reads a group's committed offsets, in version 8 or later.
func OffsetFetch(group, topic string, id [16]byte, partitions ...int32) *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, TopicID: id, Partitions: partitions}}},
	}}
}

// ElectLeaders elects the leaders of a topic's partitions.
func ElectLeaders(kind int8, topic string, partitions ...int32) *kmsg.ElectLeadersRequest {
	return &kmsg.ElectLeadersRequest{ElectionType: kind, TimeoutMillis: TimeoutMs, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: partitions}}}
}

// Allow describes an ACL that allows an operation on a literal resource from every host.
func Allow(kind kmsg.ACLResourceType, name, principal string, operation kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
}

// Partitions returns the numbers from 0 to count-1.
func Partitions(count int32) (all []int32) {
	for partition := range count {
		all = append(all, partition)
	}
	return all
}

// TooLong stands for a string of 40,000 bytes in a request that is passed to WithTooLongString.
const TooLong = "(too long)"

// WithTooLongString returns a request that kmsg would refuse to encode. Its version must be flexible.
func WithTooLongString(req kmsg.Request) kmsg.Request { return withTooLongString{req} }

type withTooLongString struct{ kmsg.Request }

func (r withTooLongString) AppendTo(dst []byte) []byte {
	encode := func(text string) []byte { return append(binary.AppendUvarint(nil, uint64(len(text))+1), text...) }
	return append(dst, bytes.ReplaceAll(r.Request.AppendTo(nil), encode(TooLong), encode(strings.Repeat("x", 40_000)))...)
}
