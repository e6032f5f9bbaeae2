//go:build integration

package security

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// apiCase is one way to use an API.
type apiCase struct {
	// needs lists "OPERATION TYPE". The level "denied" denies the last.
	needs   string
	request func(target) kmsg.Request
	variant string
	// alsoUses names types of resources that the request is about without a right to them.
	alsoUses     string
	from, to     int16 // versions; by default all
	onController bool
	// onlyDenials is for requests whose handling differs from Kafka's once they are authorized.
	onlyDenials bool
}

func (c apiCase) title() string {
	listener := "broker"
	if c.onController {
		listener = "controller"
	}
	return strings.TrimSpace(listener + " " + kmsg.NameForKey(c.request(target{}).Key()) + " " + c.variant)
}

// fixed is a request that names no resource.
func fixed(req kmsg.Request) func(target) kmsg.Request {
	return func(target) kmsg.Request { return req }
}

func cases() []apiCase {
	all := slices.Concat(recordCases(), groupCases(), transactionCases(), brokerCases(), sharedCases())
	for _, c := range slices.Concat(sharedCases(), nodeCases()) {
		c.onController = true
		all = append(all, c)
	}
	return append(all, slices.Concat(groupProtocolCases(), shareCases())...)
}

func produce(t target, opts batch.Options) *kmsg.ProduceRequest {
	req := requests.Produce(t.name, t.id, 0, requests.Batch(opts, batch.Record{Timestamp: 1, Value: []byte("v")}))
	req.TimeoutMillis = 5000
	return req
}

func fetch(t target, replica int32) *kmsg.FetchRequest {
	req := requests.Fetch(t.name, t.id, requests.From(0, 0))
	req.ReplicaID, req.ReplicaState.ID = replica, replica
	return req
}

func commit(t target) *kmsg.OffsetCommitRequest {
	return requests.OffsetCommit(t.name, t.name, t.id, 0, 1)
}

func recordCases() []apiCase {
	epochs := func(t target) kmsg.Request {
		return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: t.name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
		}}
	}
	idempotent := fixed(&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1})
	return []apiCase{
		{needs: "write topic", request: func(t target) kmsg.Request { return produce(t, batch.Options{}) }},
		{needs: "read topic", request: func(t target) kmsg.Request { return fetch(t, -1) }},
		{needs: "clusteraction cluster", variant: "as a follower", alsoUses: "topic", onlyDenials: true, request: func(t target) kmsg.Request { return fetch(t, 2) }},
		{needs: "read topic", variant: "as a follower with Read", request: func(t target) kmsg.Request { return fetch(t, 2) }},
		{needs: "read topic", variant: "for debugging", request: func(t target) kmsg.Request { return fetch(t, -2) }},
		{needs: "describe topic", request: func(t target) kmsg.Request {
			return &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 5000, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
			}}
		}},
		{needs: "describe topic", request: epochs},
		{needs: "clusteraction cluster", variant: "as a follower", alsoUses: "topic", request: epochs},
		{needs: "delete topic", request: func(t target) kmsg.Request {
			return &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: t.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
			}}
		}},
		{needs: "read topic", request: func(t target) kmsg.Request {
			return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: t.name, Partitions: []int32{0}}}}
		}},
		{needs: "idempotentwrite cluster", request: idempotent},
		{needs: "write topic", variant: "with Write on a topic", request: idempotent},
		{needs: "write transactionalid", variant: "for transactions", request: func(t target) kmsg.Request {
			return &kmsg.InitProducerIDRequest{TransactionalID: &t.name, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
		}},
	}
}

func groupCases() []apiCase {
	find := func(kind int8) func(target) kmsg.Request {
		return func(t target) kmsg.Request {
			return &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: t.name, CoordinatorKeys: []string{t.name}}
		}
	}
	committing := func(t target) kmsg.Request { return commit(t) }
	offsets := func(t target) kmsg.Request {
		return &kmsg.OffsetFetchRequest{
			Group: t.name, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: t.name, Partitions: []int32{0}}},
			Groups: []kmsg.OffsetFetchRequestGroup{{Group: t.name, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: t.name, TopicID: t.id, Partitions: []int32{0}}}}},
		}
	}
	allOffsets := func(t target) kmsg.Request {
		return &kmsg.OffsetFetchRequest{Group: t.name, Groups: []kmsg.OffsetFetchRequestGroup{{Group: t.name, MemberEpoch: -1}}}
	}
	deleteOffsets := func(t target) kmsg.Request {
		return &kmsg.OffsetDeleteRequest{Group: t.name, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: t.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}}
	}
	return []apiCase{
		{needs: "describe group", request: find(0)},
		{needs: "describe transactionalid", variant: "for transactions", from: 1, request: find(1)},
		{needs: "read group", request: func(t target) kmsg.Request { // its session timeout is invalid, so nobody joins
			return &kmsg.JoinGroupRequest{Group: t.name, SessionTimeoutMillis: 1, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
		}},
		{needs: "read group", request: func(t target) kmsg.Request {
			return &kmsg.SyncGroupRequest{Group: t.name, MemberID: "m", ProtocolType: new("consumer"), Protocol: new("range")}
		}},
		{needs: "read group", request: func(t target) kmsg.Request { return &kmsg.HeartbeatRequest{Group: t.name, MemberID: "m"} }},
		{needs: "read group", request: func(t target) kmsg.Request {
			return &kmsg.LeaveGroupRequest{Group: t.name, MemberID: "m", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}}
		}},
		{needs: "describe group", request: func(t target) kmsg.Request {
			return &kmsg.DescribeGroupsRequest{Groups: []string{t.name}, IncludeAuthorizedOperations: true}
		}},
		{needs: "describe group", request: fixed(&kmsg.ListGroupsRequest{})},
		{needs: "delete group", request: func(t target) kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{t.name}} }},
		{needs: "read group, read topic", request: committing},
		{needs: "read group", variant: "without the topic", request: committing},
		{needs: "describe group, describe topic", request: offsets},
		{needs: "describe group", variant: "without the topic", request: offsets},
		{needs: "describe group, describe topic", variant: "of all topics", from: 2, request: allOffsets},
		{needs: "delete group, read topic", request: deleteOffsets},
	}
}

func configs(kind kmsg.ConfigResourceType, name func(target) string, key, value string) (describing, replacing, changing func(target) kmsg.Request) {
	return func(t target) kmsg.Request {
			return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name(t)}}}
		}, func(t target) kmsg.Request {
			return &kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{
				{ResourceType: kind, ResourceName: name(t), Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
			}}
		}, func(t target) kmsg.Request {
			return &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{ResourceType: kind, ResourceName: name(t), Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
			}}
		}
}

func own(t target) string  { return t.name }
func nodeID(target) string { return "1" }

// brokerCases are the administrative APIs that only brokers serve, or authorize in their own way.
func brokerCases() []apiCase {
	metadata := func(topics ...kmsg.MetadataRequestTopic) kmsg.Request {
		return &kmsg.MetadataRequest{Topics: topics, IncludeTopicAuthorizedOperations: true}
	}
	_, _, logLevel := configs(kmsg.ConfigResourceTypeBrokerLogger, nodeID, "root", "INFO")
	return []apiCase{
		{needs: "write topic", request: func(t target) kmsg.Request { return metadata(kmsg.MetadataRequestTopic{Topic: &t.name}) }},
		{needs: "write topic", variant: "by id", from: 12, request: func(t target) kmsg.Request { return metadata(kmsg.MetadataRequestTopic{TopicID: t.id}) }},
		{needs: "describe topic", variant: "of all topics", request: fixed(metadata())},
		{needs: "alter cluster", variant: "of the cluster", from: 8, to: 10, request: fixed(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}, IncludeClusterAuthorizedOperations: true})},
		{needs: "read topic", request: func(t target) kmsg.Request {
			return &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: t.name}}}
		}},
		{needs: "describe topic", variant: "of all topics", request: fixed(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10})},
		{needs: "alter cluster", request: fixed(&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 1})},
		{needs: "alterconfigs cluster", variant: "of a logger", request: logLevel},
		{needs: "describeconfigs cluster", request: fixed(&kmsg.ListConfigResourcesRequest{})},
		{needs: "describeconfigs cluster", request: fixed(&kmsg.DescribeClientQuotasRequest{})},
		{needs: "describe cluster", request: fixed(&kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "x"}}})},
		{needs: "describe cluster", request: fixed(&kmsg.DescribeLogDirsRequest{})},
		{needs: "alter cluster", request: fixed(&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: "/nowhere", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "x", Partitions: []int32{0}}}},
		}})},
		{request: fixed(&kmsg.DescribeDelegationTokenRequest{})},
		{request: fixed(&kmsg.GetTelemetrySubscriptionsRequest{})},
		{request: fixed(&kmsg.PushTelemetryRequest{})},
	}
}

// sharedCases are the APIs of both listeners. Brokers forward most of them.
func sharedCases() []apiCase {
	create := func(validate bool) func(target) kmsg.Request {
		return func(t target) kmsg.Request {
			return &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, ValidateOnly: validate, Topics: []kmsg.CreateTopicsRequestTopic{requests.Topic(t.name, 1, 1)}}
		}
	}
	byName := func(t target) kmsg.Request {
		return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, TopicNames: []string{t.name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &t.name}}}
	}
	otherCluster, absent := new("AAAAAAAAAAAAAAAAAAAAAQ"), acl("allow nobody read topic nothing")
	all := []apiCase{
		{needs: "create topic", request: create(true)},
		{needs: "create topic, describeconfigs topic", variant: "with its configs", from: 7, request: create(false)},
		{needs: "create cluster", variant: "by the cluster", alsoUses: "topic", request: create(true)},
		{needs: "delete topic", request: byName},
		{needs: "delete topic", variant: "by name", from: 6, request: byName},
		{needs: "delete cluster", variant: "by the cluster", alsoUses: "topic", from: 6, request: byName},
		{needs: "delete topic", variant: "by id", from: 6, request: func(t target) kmsg.Request {
			return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.id}}}
		}},
		{needs: "alter topic", request: func(t target) kmsg.Request {
			return &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.name, Count: 2}}}
		}},
		{needs: "alter cluster", request: fixed(&kmsg.ElectLeadersRequest{TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "x", Partitions: []int32{0}}}})},
		{needs: "alter cluster", request: fixed(&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "x", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}},
		}})},
		{needs: "describe cluster", request: fixed(&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 30_000})},
		{needs: "describe cluster", request: fixed(aclsOf("User:unknown"))},
		{needs: "alter cluster", request: fixed(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{absent}})},
		{needs: "alter cluster", request: fixed(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{
			{ResourceType: absent.ResourceType, ResourcePatternType: absent.ResourcePatternType, Principal: new("User:unknown"), Operation: absent.Operation, PermissionType: absent.PermissionType},
		}})},
		{needs: "alterconfigs cluster", request: fixed(&kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{harness.Quota("user=x", "producer_byte_rate=1")}})},
		{needs: "alter cluster", request: fixed(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "x", Mechanism: 1}}})},
		{needs: "createtokens user", variant: "for another", from: 3, request: func(t target) kmsg.Request {
			return &kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: &t.name}
		}},
		{request: fixed(&kmsg.RenewDelegationTokenRequest{HMAC: []byte("x")})},
		{request: fixed(&kmsg.ExpireDelegationTokenRequest{HMAC: []byte("x")})},
		{needs: "alter cluster", request: fixed(&kmsg.UpdateFeaturesRequest{TimeoutMillis: 30_000})},
		{needs: "describe cluster", request: fixed(harness.QuorumRequest(protocol.MetadataTopic, 0))},
		{needs: "alter cluster", request: fixed(&kmsg.AddRaftVoterRequest{ClusterID: otherCluster, TimeoutMillis: 30_000, AckWhenCommitted: true})},
		{needs: "alter cluster", request: fixed(&kmsg.RemoveRaftVoterRequest{ClusterID: otherCluster})},
		{needs: "alter cluster", request: fixed(&kmsg.UnregisterBrokerRequest{BrokerID: 77})},
		{needs: "alter cluster", request: fixed(&kmsg.UnregisterControllerRequest{ControllerID: 77})},
		{request: fixed(&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1", NodeID: -1})},
		{from: 1, onlyDenials: true, request: fixed(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})},
		{onlyDenials: true, request: fixed(&kmsg.SASLAuthenticateRequest{})},
	}
	for _, r := range []struct {
		kind                 kmsg.ConfigResourceType
		resource, key, value string
		name                 func(target) string
	}{
		{kmsg.ConfigResourceTypeTopic, "topic", "retention.ms", "1000", own},
		{kmsg.ConfigResourceTypeGroupConfig, "group", "consumer.session.timeout.ms", "50000", own},
		{kmsg.ConfigResourceTypeBroker, "cluster", "log.retention.ms", "1000", nodeID},
		{kmsg.ConfigResourceTypeClientMetrics, "cluster", "interval.ms", "1000", own},
	} {
		describing, replacing, changing := configs(r.kind, r.name, r.key, r.value)
		variant := "of a " + r.kind.String()
		all = append(all,
			apiCase{needs: "describeconfigs " + r.resource, variant: variant, request: describing},
			apiCase{needs: "alterconfigs " + r.resource, variant: variant, request: replacing},
			apiCase{needs: "alterconfigs " + r.resource, variant: variant, request: changing})
	}
	return all
}

// nodeCases are what only controllers serve. The requests are invalid, so that they change nothing.
func nodeCases() []apiCase {
	const other = "AAAAAAAAAAAAAAAAAAAAAQ"
	_, _, logLevel := configs(kmsg.ConfigResourceTypeBrokerLogger, nodeID, "root", "INFO")
	log := fetch(target{protocol.MetadataTopic, protocol.MetadataTopicID}, -1)
	log.ClusterID = new(other)
	all := []apiCase{{needs: "alter cluster", request: fixed(&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 2}), from: 1}}
	for _, req := range []kmsg.Request{
		log, logLevel(target{}), &kmsg.FetchSnapshotRequest{ClusterID: new(other)}, &kmsg.EnvelopeRequest{},
		&kmsg.BrokerRegistrationRequest{BrokerID: 77, ClusterID: other, PreviousBrokerEpoch: -1}, &kmsg.BrokerHeartbeatRequest{BrokerID: 77},
		&kmsg.ControllerRegistrationRequest{ControllerID: 78}, &kmsg.AllocateProducerIDsRequest{BrokerID: 77}, &kmsg.AlterPartitionRequest{BrokerID: 77},
		&kmsg.AssignReplicasToDirsRequest{BrokerID: 77}, &kmsg.UpdateRaftVoterRequest{ClusterID: new(other)},
	} {
		all = append(all, apiCase{needs: "clusteraction cluster", variant: "as a node", onlyDenials: true, request: fixed(req)})
	}
	return all
}
