//go:build integration

package operations

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
)

// send sends a request to broker 1 once, and ignores the error codes of its response.
func (w *monitored) send(req kmsg.Request) {
	w.T.Helper()
	_, err := w.Client.Broker(1).Request(w.Within(), req)
	check.NoError(w.T, err)
}

// createInvalidTopics makes the controller respond with INVALID_TOPIC_EXCEPTION for two topics.
func (w *monitored) createInvalidTopics() {
	w.T.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range []string{"a b", "c d"} {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	w.send(req)
}

func (w *monitored) fetchFirstPartition(id [16]byte, offset int64) {
	w.T.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset = offset
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	w.send(req)
}

func errorSeries(role, request, code string) string {
	return fmt.Sprintf(`kafka_network_requestmetrics_errors_total{error=%q,request=%q,role=%q}`, code, request, role)
}

func TestErrorsAreCountedByAPIAndCode(t *testing.T) {
	t.Parallel()
	w := withGroup(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true")
	broker := w.Node(1)

	w.createInvalidTopics()
	w.awaitMetric(broker, errorSeries("broker", "CreateTopics", "INVALID_TOPIC_EXCEPTION"), is(2))
	w.awaitMetric(w.Controllers[0], errorSeries("controller", "CreateTopics", "INVALID_TOPIC_EXCEPTION"), is(2))

	orders := w.TopicID("orders")
	w.fetchFirstPartition(orders, 1000)
	w.awaitMetric(broker, errorSeries("broker", "Fetch", "OFFSET_OUT_OF_RANGE"), is(1))
	w.awaitMetric(broker, errorSeries("broker", "Fetch", "NONE"), positive)

	w.send(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType:        kmsg.ACLResourceTypeTopic,
		ResourceName:        "orders",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal:           "User:alice",
		Host:                "*",
		Operation:           kmsg.ACLOperationAll,
		PermissionType:      kmsg.ACLPermissionTypeAllow,
	}}})
	w.Await("a denied fetch", func() bool {
		w.fetchFirstPartition(orders, 0)
		series, _ := broker.Metrics()
		return series[errorSeries("broker", "Fetch", "TOPIC_AUTHORIZATION_FAILED")] > 0
	})
	w.send(&kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "orders", TopicID: orders, Partitions: []kmsg.ProduceRequestTopicPartition{{}, {Partition: 1}}},
	}})
	w.awaitMetric(broker, errorSeries("broker", "Produce", "TOPIC_AUTHORIZATION_FAILED"), is(2))
	w.awaitMetric(broker, `kafka_network_requestmetrics_remotetimems{quantile="0.999",request="FetchFollower",role="broker"}`, positive)
}
