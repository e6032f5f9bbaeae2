//go:build integration

package quorum

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

// operation is a change to a node, which is complete when do returns.
type operation struct {
	name string
	do   func(n *node)
}

// operationSettings are the settings of every node that runs the operations.
var operationSettings = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users=User:ANONYMOUS",
	"num.partitions=2",
}

// operations has every request that a single node turns into records. They run in sequence. None
// may be a request that the client splits among brokers.
var operations = []operation{
	{"create a topic", func(n *node) {
		createTopics(n, requests.Topic("plain", 3, 1))
	}},
	{"create topics with assignments, configs and defaults", func(n *node) {
		assigned := requests.TopicOn("assigned", [][]int32{{1}, {1}})
		defaults := requests.Topic("defaults", -1, 1)
		defaults.ReplicationFactor = -1
		createTopics(n, assigned, defaults,
			requests.Topic("configured", 1, 1, "segment.bytes=1048576", "cleanup.policy=compact,delete", "retention.ms=3600000"),
			requests.Topic("minimum", 2, 1, "retention.bytes=1000000", "min.insync.replicas=1", "max.message.bytes=2000000"))
	}},
	{"create a topic only to see whether it could be", func(n *node) {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics, req.ValidateOnly = append(req.Topics, requests.Topic("imagined", 1, 1)), true
		ask[*kmsg.CreateTopicsResponse](n, req)
	}},
	{"grow topics", func(n *node) {
		plain := kmsg.CreatePartitionsRequestTopic{Topic: "plain", Count: 5}
		assigned := kmsg.CreatePartitionsRequestTopic{Topic: "assigned", Count: 3}
		assigned.Assignment = append(assigned.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: []int32{1}})
		req := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{plain, assigned}, TimeoutMillis: 30_000}
		ask[*kmsg.CreatePartitionsResponse](n, req)
	}},
	{"alter configs of everything that has some", func(n *node) {
		alterConfigs(n,
			requests.Changes(topicConfig, "plain", "retention.ms=7200000", "cleanup.policy+=compact"),
			requests.Changes(topicConfig, "configured", "cleanup.policy-=delete", "retention.ms", "segment.ms=60000"),
			requests.Changes(brokerConfig, "", "log.cleaner.threads=2", "message.max.bytes=2000000"),
			requests.Changes(clientMetricsConfig, "subscription", "interval.ms=60000", "metrics=org.apache.kafka.", "match=client_id=a.*"),
			requests.Changes(groupConfig, "group", "consumer.session.timeout.ms=50000"),
		)
		alterConfigs(n, requests.Changes(brokerConfig, "1", "log.cleaner.threads=2", "background.threads=12"))
	}},
	{"alter configs that require records of their own", func(n *node) {
		alterConfigs(n, requests.Changes(topicConfig, "plain", "min.insync.replicas=1", "segment.ms=60000"))
		alterConfigs(n, requests.Changes(brokerConfig, "", "min.insync.replicas=1"))
		alterConfigs(n, requests.Changes(brokerConfig, "", "min.insync.replicas=2"))
		alterConfigs(n, requests.Changes(topicConfig, "plain", "min.insync.replicas"))
		alterConfigs(n, requests.Changes(brokerConfig, "", "min.insync.replicas=1"), requests.Changes(topicConfig, "minimum", "min.insync.replicas=2"))
	}},
	{"alter configs to what they are", func(n *node) {
		alterConfigs(n, requests.Changes(topicConfig, "plain", "retention.ms=7200000"))
		alterConfigs(n, requests.Changes(brokerConfig, "1", "background.threads=12"))
		alterConfigs(n, requests.Changes(clientMetricsConfig, "subscription", "interval.ms=60000"))
	}},
	{"replace all configs", func(n *node) {
		replaceConfigs(n, replacement(topicConfig, "configured", "retention.ms", "1000", "segment.ms", "70000"),
			replacement(groupConfig, "group", "consumer.heartbeat.interval.ms", "6000"))
		replaceConfigs(n, replacement(brokerConfig, "1", "background.threads", "14"))
	}},
	{"delete configs", func(n *node) {
		alterConfigs(n, requests.Changes(brokerConfig, "1", "background.threads"))
		alterConfigs(n, requests.Changes(groupConfig, "group", "consumer.heartbeat.interval.ms"),
			requests.Changes(clientMetricsConfig, "subscription", "match"))
	}},
	{"set quotas", func(n *node) {
		alterQuotas(n,
			harness.Quota("user=ann", "producer_byte_rate=1000", "request_percentage=12.5"),
			harness.Quota("user=ann client-id=one", "consumer_byte_rate=2000"),
			harness.Quota("client-id=one", "consumer_byte_rate=3000"),
			harness.Quota("user", "producer_byte_rate=4000"),
			harness.Quota("client-id", "producer_byte_rate=5000"),
			harness.Quota("user client-id", "controller_mutation_rate=5"),
			harness.Quota("ip=127.0.0.1", "connection_creation_rate=100"),
			harness.Quota("ip", "connection_creation_rate=200"))
	}},
	{"change and remove quotas", func(n *node) {
		alterQuotas(n,
			harness.Quota("user=ann", "producer_byte_rate=1500", "request_percentage"),
			harness.Quota("client-id=one", "consumer_byte_rate"),
			harness.Quota("ip", "connection_creation_rate=200"))
	}},
	{"set credentials", func(n *node) {
		alterScram(n, []string{"ann/1", "bob/1"}, nil)
		alterScram(n, []string{"ann/2", "cid/2"}, nil)
	}},
	{"change and remove credentials", func(n *node) {
		alterScram(n, []string{"ann/1", "dan/2"}, []string{"bob/1", "cid/2"})
	}},
	{"create ACLs", func(n *node) {
		createACLs(n,
			newACL(kmsg.ACLResourceTypeTopic, "orders", kmsg.ACLResourcePatternTypeLiteral, "User:ann", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow),
			newACL(kmsg.ACLResourceTypeTopic, "ord", kmsg.ACLResourcePatternTypePrefixed, "User:bob", "127.0.0.1", kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeDeny),
			newACL(kmsg.ACLResourceTypeGroup, "*", kmsg.ACLResourcePatternTypeLiteral, "User:*", "*", kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow),
			newACL(kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral, "User:ann", "*", kmsg.ACLOperationIdempotentWrite, kmsg.ACLPermissionTypeAllow),
			newACL(kmsg.ACLResourceTypeTransactionalId, "tx", kmsg.ACLResourcePatternTypeLiteral, "User:ann", "*", kmsg.ACLOperationDescribe, kmsg.ACLPermissionTypeAllow))
	}},
	{"create ACLs that are there", func(n *node) {
		createACLs(n,
			newACL(kmsg.ACLResourceTypeTopic, "orders", kmsg.ACLResourcePatternTypeLiteral, "User:ann", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow),
			newACL(kmsg.ACLResourceTypeTopic, "orders", kmsg.ACLResourcePatternTypeLiteral, "User:ann", "*", kmsg.ACLOperationDescribe, kmsg.ACLPermissionTypeAllow))
	}},
	{"delete ACLs", func(n *node) {
		req := kmsg.NewPtrDeleteACLsRequest()
		filter := kmsg.NewDeleteACLsRequestFilter()
		filter.ResourceType, filter.ResourcePatternType = kmsg.ACLResourceTypeGroup, kmsg.ACLResourcePatternTypeAny
		filter.Operation, filter.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		req.Filters = append(req.Filters, filter)
		filter.ResourceType, filter.Principal = kmsg.ACLResourceTypeTopic, kmsg.StringPtr("User:bob")
		req.Filters = append(req.Filters, filter)
		ask[*kmsg.DeleteACLsResponse](n, req)
	}},
	{"hand out producer ids", func(n *node) {
		for range 3 {
			ask[*kmsg.InitProducerIDResponse](n, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1})
		}
	}},
	{"produce, with a producer id", func(n *node) {
		produce(n, "plain", 0, "a", "b", "c")
	}},
	{"delete records", func(n *node) {
		ask[*kmsg.DeleteRecordsResponse](n, requests.DeleteRecords("plain", 0, 2))
	}},
	{"create a topic by asking for it", func(n *node) {
		req := harness.MetadataRequest("asked")
		req.AllowAutoTopicCreation = true
		n.until("topic asked", req, func(resp kmsg.Response) bool {
			return len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions) > 0
		})
	}},
	{"use a group", func(n *node) {
		req := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"group"}}
		n.until("a coordinator", req, func(resp kmsg.Response) bool {
			return resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
		})
		commit(n, "group", "plain", 0, 2)
	}},
	{"delete topics", func(n *node) {
		deleteTopics(n, "", n.topicID("defaults"))
		deleteTopics(n, "configured", [16]byte{})
	}},
	{"create a topic of a name that was deleted", func(n *node) {
		createTopics(n, requests.Topic("configured", 1, 1))
	}},
	{"change levels of features", func(n *node) {
		updateFeatures(n, "group.version=0", "share.version=1")
		updateFeatures(n, "group.version=1")
		updateFeatures(n, "transaction.version=1", "share.version=0", "streams.version=0")
		updateFeatures(n, "transaction.version=2")
	}},
	{"set levels of features that they have", func(n *node) {
		updateFeatures(n, "group.version=1", fmt.Sprint("metadata.version=", n.level("metadata.version")))
	}},
	{"switch eligible leader replicas off and on", func(n *node) {
		updateFeatures(n, "eligible.leader.replicas.version=0")
		alterConfigs(n, requests.Changes(brokerConfig, "", "min.insync.replicas"))
		alterConfigs(n, requests.Changes(brokerConfig, "1", "min.insync.replicas=1"))
		updateFeatures(n, "eligible.leader.replicas.version=1")
	}},
}

const (
	topicConfig         = kmsg.ConfigResourceTypeTopic
	brokerConfig        = kmsg.ConfigResourceTypeBroker
	clientMetricsConfig = kmsg.ConfigResourceTypeClientMetrics
	groupConfig         = kmsg.ConfigResourceTypeGroupConfig
)

func createTopics(n *node, topics ...kmsg.CreateTopicsRequestTopic) {
	n.t.Helper()
	ask[*kmsg.CreateTopicsResponse](n, requests.CreateTopics(topics...))
}

func deleteTopics(n *node, name string, id [16]byte) {
	n.t.Helper()
	topic := kmsg.DeleteTopicsRequestTopic{TopicID: id}
	if name != "" {
		topic.Topic = &name
	}
	ask[*kmsg.DeleteTopicsResponse](n, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{topic}, TimeoutMillis: 30_000})
}

func alterConfigs(n *node, resources ...kmsg.IncrementalAlterConfigsRequestResource) {
	n.t.Helper()
	ask[*kmsg.IncrementalAlterConfigsResponse](n, requests.AlterConfigs(resources...))
}

// replacement describes all configs of a resource: KEY, VALUE, ...
func replacement(kind kmsg.ConfigResourceType, name string, settings ...string) kmsg.AlterConfigsRequestResource {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for i := 0; i < len(settings); i += 2 {
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: settings[i], Value: &settings[i+1]})
	}
	return resource
}

func replaceConfigs(n *node, resources ...kmsg.AlterConfigsRequestResource) {
	n.t.Helper()
	ask[*kmsg.AlterConfigsResponse](n, &kmsg.AlterConfigsRequest{Resources: resources})
}

func alterQuotas(n *node, entries ...kmsg.AlterClientQuotasRequestEntry) {
	n.t.Helper()
	ask[*kmsg.AlterClientQuotasResponse](n, quotas(entries...))
}

// alterScram sets and deletes credentials, each "USER/MECHANISM".
func alterScram(n *node, set, remove []string) {
	n.t.Helper()
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, s := range set {
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations = s[:len(s)-2], int8(s[len(s)-1]-'0'), 4096
		u.Salt, u.SaltedPassword = []byte("salt of "+s), []byte("salted password of "+s)
		req.Upsertions = append(req.Upsertions, u)
	}
	for _, s := range remove {
		req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: s[:len(s)-2], Mechanism: int8(s[len(s)-1] - '0')})
	}
	ask[*kmsg.AlterUserSCRAMCredentialsResponse](n, req)
}

func newACL(kind kmsg.ACLResourceType, name string, pattern kmsg.ACLResourcePatternType, principal, host string, operation kmsg.ACLOperation, permission kmsg.ACLPermissionType) kmsg.CreateACLsRequestCreation {
	a := kmsg.NewCreateACLsRequestCreation()
	a.ResourceType, a.ResourceName, a.ResourcePatternType = kind, name, pattern
	a.Principal, a.Host, a.Operation, a.PermissionType = principal, host, operation, permission
	return a
}

func createACLs(n *node, acls ...kmsg.CreateACLsRequestCreation) {
	n.t.Helper()
	ask[*kmsg.CreateACLsResponse](n, permit(acls...))
}

// updateFeatures sets levels, "NAME=LEVEL", up or down.
func updateFeatures(n *node, levels ...string) {
	n.t.Helper()
	req := &kmsg.UpdateFeaturesRequest{TimeoutMillis: 30_000}
	for _, level := range levels {
		name, digits, _ := strings.Cut(level, "=")
		update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name, MaxVersionLevel: int16(float(digits)), UpgradeType: 1}
		if update.MaxVersionLevel < n.level(name) {
			update.UpgradeType = 2 // a downgrade that loses nothing
		}
		req.FeatureUpdates = append(req.FeatureUpdates, update)
	}
	ask[*kmsg.UpdateFeaturesResponse](n, req)
}

// level is a feature's finalized level.
func (n *node) level(feature string) int16 {
	n.t.Helper()
	for _, f := range ask[*kmsg.ApiVersionsResponse](n, kmsg.NewPtrApiVersionsRequest()).FinalizedFeatures {
		if f.Name == feature {
			return f.MaxVersionLevel
		}
	}
	return 0
}

// produce writes records to a partition, each in a batch of its own, by one
// idempotent producer.
func produce(n *node, topic string, partition int32, values ...string) {
	n.t.Helper()
	produceWith(n, kgo.NoCompression(), topic, partition, values...)
}

func produceWith(n *node, codec kgo.CompressionCodec, topic string, partition int32, values ...string) {
	n.t.Helper()
	// Kafka responds to CreateTopics before its broker knows the topic.
	c := clustertest.NewClient(n.t, n.Address, kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec))
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, value := range values {
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte("key"), Value: []byte(value)}
		check.NoError(n.t, c.ProduceSync(ctx, r).FirstErr())
	}
}

// commit commits an offset of a group that has no members.
func commit(n *node, group, topic string, partition int32, offset int64) {
	n.t.Helper()
	req := requests.OffsetCommit(group, topic, n.topicID(topic), partition, offset)
	req.Topics[0].Partitions[0].Metadata = new("note")
	n.until("commit", req, func(resp kmsg.Response) bool {
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
}

func (n *node) topicID(topic string) [16]byte {
	n.t.Helper()
	return ask[*kmsg.MetadataResponse](n, harness.MetadataRequest(topic)).Topics[0].TopicID
}

// until repeats a request until its response satisfies a condition.
func (n *node) until(what string, req kmsg.Request, so func(kmsg.Response) bool) {
	n.t.Helper()
	n.wait(what, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		resp, err := n.client.Request(ctx, req)
		check.NoError(n.t, err)
		return so(resp)
	})
}

// codes returns all error codes in a response.
func codes(resp any) []int16 {
	var found []int16
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				walk(v.Elem())
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Type().Field(i).Name == "ErrorCode" {
					found = append(found, int16(v.Field(i).Int()))
				} else {
					walk(v.Field(i))
				}
			}
		}
	}
	walk(reflect.ValueOf(resp))
	return found
}

// consume reads count records from an offset on, as key, value and offset.
func consume(n *node, topic string, offset int64, count int) []string {
	n.t.Helper()
	c := clustertest.NewClient(n.t, n.Address, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}))
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var out []string
	for len(out) < count {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			n.t.Fatalf("%s: %d of %d records: %v", topic, len(out), count, err)
		}
		for _, r := range fetches.Records() {
			out = append(out, fmt.Sprint(string(r.Key), "=", string(r.Value), " at ", r.Offset))
		}
	}
	return out
}

func text(s *string) string {
	if s == nil {
		return "<default>"
	}
	return *s
}

func sorted(parts []string) string {
	slices.Sort(parts)
	return strings.Join(parts, ",")
}
