//go:build integration

package harness

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MetadataRequest returns a Metadata request for one topic.
func MetadataRequest(topic string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	return req
}

// QuorumRequest returns a DescribeQuorum request. Only the metadata partition has a quorum.
func QuorumRequest(topic string, partition int32) *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.DescribeQuorumRequestTopic{Topic: topic}
	t.Partitions = append(t.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: partition})
	req.Topics = append(req.Topics, t)
	return req
}

// Quota describes a change to the quotas of an entity such as "user=ann client-id", in which a type
// without "=" is the default. Each op is "KEY=VALUE", or "KEY" to remove the quota.
func Quota(entity string, ops ...string) kmsg.AlterClientQuotasRequestEntry {
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for _, part := range strings.Fields(entity) {
		e := kmsg.NewAlterClientQuotasRequestEntryEntity()
		kind, name, named := strings.Cut(part, "=")
		e.Type = kind
		if named {
			e.Name = &name
		}
		entry.Entity = append(entry.Entity, e)
	}
	for _, op := range ops {
		o := kmsg.NewAlterClientQuotasRequestEntryOp()
		key, value, set := strings.Cut(op, "=")
		o.Key, o.Remove = key, !set
		if set {
			var err error
			if o.Value, err = strconv.ParseFloat(value, 64); err != nil {
				panic(err) // a mistake in the test
			}
		}
		entry.Ops = append(entry.Ops, o)
	}
	return entry
}
