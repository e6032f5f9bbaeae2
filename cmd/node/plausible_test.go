package node

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// plausibleRequest builds a request. If that creates something, such as a group, it uses the given name.
type plausibleRequest func(name string) kmsg.Request

// plausibleRequests returns the requests of an API that get furthest into a node. Every API has the requests that fill
// builds. An API whose fields depend on each other also has a valid request.
func plausibleRequests(key int16) (all []plausibleRequest) {
	variants := []int{2}
	if hasResourceType(key) {
		variants = []int{1, 2, 3, 4}
	}
	for _, variant := range variants {
		all = append(all, func(string) kmsg.Request {
			req := kmsg.RequestForKey(key)
			fill(reflect.ValueOf(req).Elem(), "", variant)
			spareTheNode(req)
			return req
		})
	}
	if valid, ok := validRequests[kmsg.Key(key)]; ok {
		all = append(all, valid)
	}
	return all
}

func hasResourceType(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs:
		return true
	}
	return false
}

// spareTheNode makes a request name another node if it would fence or remove the only one.
func spareTheNode(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		r.BrokerID, r.ClusterID = 7, "test"
	case *kmsg.BrokerHeartbeatRequest:
		r.BrokerID = 7
	case *kmsg.UnregisterBrokerRequest:
		r.BrokerID = 7
	case *kmsg.ControllerRegistrationRequest:
		r.ControllerID = 7
	}
}

var validRequests = map[kmsg.Key]plausibleRequest{
	kmsg.Fetch: func(string) kmsg.Request {
		req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1 << 20
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: aTopicID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		return req
	},
	kmsg.Produce: func(string) kmsg.Request {
		return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: "t", TopicID: aTopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: sampleBytes("Records")}}},
		}}
	},
	kmsg.OffsetCommit: func(name string) kmsg.Request {
		req, partition := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopicPartition()
		partition.Metadata = new("metadata")
		req.Group = name
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: aTopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}}
		return req
	},
	kmsg.JoinGroup: func(name string) kmsg.Request {
		return &kmsg.JoinGroupRequest{
			Group: name, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, InstanceID: new("instance"), Reason: new("reason"),
			ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: sampleBytes("Metadata")}},
		}
	},
	kmsg.ConsumerGroupHeartbeat: func(name string) kmsg.Request {
		return &kmsg.ConsumerGroupHeartbeatRequest{
			Group: name, MemberID: "member", InstanceID: new("instance"), RackID: new("rack"), RebalanceTimeoutMillis: 60_000,
			SubscribedTopicNames: []string{"t"}, SubscribedTopicRegex: new("t"), ServerAssignor: new("range"),
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}
	},
	kmsg.ShareGroupHeartbeat: func(name string) kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "member", RackID: new("rack"), SubscribedTopicNames: []string{"t"}}
	},
	kmsg.ShareFetch: func(name string) kmsg.Request {
		return &kmsg.ShareFetchRequest{
			GroupID: &name, MemberID: new("member"), MaxBytes: 1 << 20, MaxRecords: 10, BatchSize: 10,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: aTopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
		}
	},
	kmsg.StreamsGroupHeartbeat: func(name string) kmsg.Request {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID, req.RackID, req.ProcessID = name, "member", new("rack"), new("process")
		req.RebalanceTimeoutMillis = 60_000
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"shuffled"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "changelog", Configs: []kmsg.TopicInfoConfig{{Key: "segment.ms", Value: "1000"}}}},
		}, {
			SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "shuffled", NumPartitions: 1}},
		}}}
		return req
	},
	kmsg.InitProducerID: func(name string) kmsg.Request {
		return &kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	},
	kmsg.CreateTopics: func(name string) kmsg.Request {
		return &kmsg.CreateTopicsRequest{TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
		}}}
	},
	kmsg.CreateACLs: func(name string) kmsg.Request {
		return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}
	},
	kmsg.AlterClientQuotas: func(name string) kmsg.Request {
		return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "request_percentage", Value: 50}},
		}}}
	},
	kmsg.AlterUserSCRAMCredentials: func(name string) kmsg.Request {
		return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)},
		}}
	},
}
