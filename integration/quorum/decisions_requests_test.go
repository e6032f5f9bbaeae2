//go:build integration

package quorum

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/requests"
)

const timeoutMs = 30_000

// topic is a topic to create with the given replicas of each partition ("1,2,3"),
// and configs "KEY=VALUE".
func topic(name, assignment string, configs ...string) kmsg.CreateTopicsRequestTopic {
	var replicas [][]int32
	for _, list := range strings.Fields(assignment) {
		replicas = append(replicas, ids(list))
	}
	return requests.TopicOn(name, replicas, configs...)
}

func validate(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	req := requests.CreateTopics(topics...)
	req.ValidateOnly = true
	return req
}

// ids parses "1,2,3". "-" is an empty list.
func ids(text string) []int32 {
	out := []int32{}
	if text == "-" {
		return out
	}
	for _, id := range strings.Split(text, ",") {
		n, err := strconv.Atoi(id)
		if err != nil {
			panic(err)
		}
		out = append(out, int32(n))
	}
	return out
}

// grow takes "TOPIC COUNT REPLICAS..." for each topic.
func grow(topics ...string) *kmsg.CreatePartitionsRequest {
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMs}
	for _, spec := range topics {
		words := strings.Fields(spec)
		t := kmsg.CreatePartitionsRequestTopic{Topic: words[0], Count: ids(words[1])[0]}
		for _, replicas := range words[2:] {
			t.Assignment = append(t.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: ids(replicas)})
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// move takes "TOPIC PARTITION REPLICAS" for each partition. Without replicas, it cancels the
// partition's move.
func move(partitions ...string) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = timeoutMs
	for _, spec := range partitions {
		words := strings.Fields(spec)
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: ids(words[1])[0]}
		if len(words) > 2 {
			p.Replicas = ids(words[2])
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != words[0] {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: words[0]})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// keepSize forbids a change of the replication factor.
func keepSize(req *kmsg.AlterPartitionAssignmentsRequest) *kmsg.AlterPartitionAssignmentsRequest {
	req.AllowReplicationFactorChange = false
	return req
}

// moves lists the reassignments of "TOPIC PARTITION,...", or all.
func moves(topics ...string) *kmsg.ListPartitionReassignmentsRequest {
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: timeoutMs}
	for _, spec := range topics {
		words := strings.Fields(spec)
		req.Topics = append(req.Topics, kmsg.ListPartitionReassignmentsRequestTopic{Topic: words[0], Partitions: ids(words[1])})
	}
	return req
}

const (
	preferred = 0
	unclean   = 1
)

// elect takes "TOPIC PARTITION,..." for each topic, or nothing for all partitions.
func elect(kind int8, topics ...string) *kmsg.ElectLeadersRequest {
	req := &kmsg.ElectLeadersRequest{TimeoutMillis: timeoutMs, ElectionType: kind}
	for _, spec := range topics {
		words := strings.Fields(spec)
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: words[0], Partitions: ids(words[1])})
	}
	return req
}

func describe(topics ...string) *kmsg.DescribeTopicPartitionsRequest {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = 100
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	return req
}

const (
	ofTopic  = kmsg.ConfigResourceTypeTopic
	ofBroker = kmsg.ConfigResourceTypeBroker
	ofLogger = kmsg.ConfigResourceTypeBrokerLogger
)

// replace sets all configs of a resource.
func replace(kind kmsg.ConfigResourceType, name string, configs ...string) *kmsg.AlterConfigsRequest {
	req := kmsg.NewPtrAlterConfigsRequest()
	r := kmsg.AlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, text := range configs {
		key, value, _ := strings.Cut(text, "=")
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	req.Resources = append(req.Resources, r)
	return req
}

func configs(kind kmsg.ConfigResourceType, name string, keys ...string) *kmsg.DescribeConfigsRequest {
	req := requests.DescribeConfigs(kind, name, keys...)
	req.IncludeSynonyms = true
	return req
}

const (
	up     = 1
	safe   = 2
	unsafe = 3
)

// features updates "NAME=LEVEL" with one type of upgrade.
func features(kind int8, levels ...string) *kmsg.UpdateFeaturesRequest {
	req := &kmsg.UpdateFeaturesRequest{TimeoutMillis: timeoutMs}
	for _, text := range levels {
		name, level, _ := strings.Cut(text, "=")
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		n, err := strconv.Atoi(level)
		if err != nil {
			panic(err)
		}
		u.Feature, u.MaxVersionLevel, u.UpgradeType = name, int16(n), kind
		u.AllowDowngrade = kind != up
		req.FeatureUpdates = append(req.FeatureUpdates, u)
	}
	return req
}

func tried(req *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesRequest {
	req.ValidateOnly = true
	return req
}

func unregister(id int32) *kmsg.UnregisterBrokerRequest {
	return &kmsg.UnregisterBrokerRequest{BrokerID: id}
}

func quotas(entries ...kmsg.AlterClientQuotasRequestEntry) *kmsg.AlterClientQuotasRequest {
	return &kmsg.AlterClientQuotasRequest{Entries: entries}
}

// scram sets credentials "USER MECHANISM ITERATIONS" and removes "USER MECHANISM".
func scram(users ...string) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, text := range users {
		words := strings.Fields(text)
		if len(words) == 2 {
			req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: words[0], Mechanism: int8(ids(words[1])[0])})
			continue
		}
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations = words[0], int8(ids(words[1])[0]), ids(words[2])[0]
		u.Salt, u.SaltedPassword = []byte("salt of "+words[0]), []byte("salted password of "+words[0])
		req.Upsertions = append(req.Upsertions, u)
	}
	return req
}

func credentials(users ...string) *kmsg.DescribeUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range users {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	return req
}

func permit(acls ...kmsg.CreateACLsRequestCreation) *kmsg.CreateACLsRequest {
	return &kmsg.CreateACLsRequest{Creations: acls}
}

// acls describes a principal's ACLs.
func acls(principal string) *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType, req.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, &principal
	return req
}

func forbid(principals ...string) *kmsg.DeleteACLsRequest {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, principal := range principals {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		f.Operation, f.PermissionType, f.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, &principal
		req.Filters = append(req.Filters, f)
	}
	return req
}
