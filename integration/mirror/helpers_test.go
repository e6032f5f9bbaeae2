//go:build integration

package mirror

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// The commands that many tests run.
const (
	status   = "mirror status old"
	health   = "cluster health"
	verify   = "mirror verify old $S"
	compare  = "mirror compare old $S"
	promote  = "mirror promote old --all $S --yes --quiet 200ms"
	failover = "mirror failover old --all --yes"
)

// start starts one klamm node as the source, and one as the target. Both get the settings.
func start(t *testing.T, settings ...string) (m *mirrortest.Mirror, source, target *harness.World) {
	t.Helper()
	m = mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: settings}), 1, settings...)
	return m, m.Source.World, m.Target
}

// createWithRecords creates a topic with one partition, and writes records to it.
func createWithRecords(w *harness.World, topic string, count int, configs ...string) {
	w.T.Helper()
	clustertest.CreateOnAll(w, topic, 1, configs...)
	clustertest.Write(w, topic, clustertest.Sample(count))
}

// mirrorAll mirrors all topics and groups, and waits until the first copy of some topics has ended.
func mirrorAll(m *mirrortest.Mirror, topics ...string) {
	m.Target.T.Helper()
	m.Create(".*", ".*")
	m.AwaitCopy(topics...)
	for _, topic := range topics {
		m.Await("the end of the first copy of "+topic, func() bool { return m.Topic(topic).CaughtUp })
	}
}

// restartNode restarts a cluster's only node, and replaces the client, whose connections are then closed.
func restartNode(w *harness.World) {
	w.T.Helper()
	w.Nodes[0].Stop()
	w.Nodes[0].Restart()
	w.Client = w.NewClient()
}

func mustNotMention(t *testing.T, output, text string) {
	t.Helper()
	if strings.Contains(output, text) {
		t.Errorf("the output mentions %q:\n%s", text, output)
	}
}

func awaitConfig(m *mirrortest.Mirror, topic, key, want string) {
	m.Target.T.Helper()
	m.Await(key+"="+want, func() bool { return configOf(m.Target, topic, key) == want })
}

// awaitNewTopic creates a topic on a broker of the source, and waits for its copy. The mirror has then listed the source's topics.
func awaitNewTopic(m *mirrortest.Mirror, topic string, broker int32) {
	m.Target.T.Helper()
	m.Source.CreateOn(topic, []int32{broker})
	m.AwaitCopy(topic)
}

func deleteTopic(w *harness.World, topic string) {
	w.T.Helper()
	check.NoError(w.T, kerr.ErrorForCode(harness.Ask[*kmsg.DeleteTopicsResponse](w, requests.DeleteTopics(topic)).Topics[0].ErrorCode))
}

// awaitFreeName waits until a deleted topic can be created again. Kafka on ZooKeeper ends a deletion after its response.
func awaitFreeName(w *harness.World, topic string) {
	w.T.Helper()
	req := requests.CreateTopics(requests.Topic(topic, 1, 1))
	req.ValidateOnly = true
	w.Await("the end of the deletion of "+topic, func() bool {
		return protocol.Error(harness.Ask[*kmsg.CreateTopicsResponse](w, req).Topics[0].ErrorCode) != protocol.ErrTopicAlreadyExists
	})
}

func deleteRecords(w *harness.World, topic string, below int64) protocol.Error {
	w.T.Helper()
	return protocol.Error(harness.Ask[*kmsg.DeleteRecordsResponse](w, requests.DeleteRecords(topic, 0, below)).Topics[0].Partitions[0].ErrorCode)
}

func growTo(w *harness.World, topic string, partitions int32) protocol.Error {
	w.T.Helper()
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: requests.TimeoutMs, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: partitions}}}
	return protocol.Error(harness.Ask[*kmsg.CreatePartitionsResponse](w, req).Topics[0].ErrorCode)
}

func configOf(w *harness.World, topic, key string) string {
	w.T.Helper()
	resp := harness.Ask[*kmsg.DescribeConfigsResponse](w, requests.DescribeConfigs(kmsg.ConfigResourceTypeTopic, topic, key))
	return *resp.Resources[0].Configs[0].Value
}

func mustRefuseWrites(w *harness.World, topic string) {
	w.T.Helper()
	err := w.NewClient().ProduceSync(w.Within(), &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("refused")}).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		w.T.Fatalf("a write to %s: got %v, want POLICY_VIOLATION", topic, err)
	}
}

func mustHave(w *harness.World, topic, values string) {
	w.T.Helper()
	check.Equal(w.T, "the records of "+topic, mirrortest.Values(w, topic), values)
}

// awaitRound waits until a whole round of group offsets has begun and ended after the call.
func awaitRound(m *mirrortest.Mirror) {
	m.Target.T.Helper()
	begun := func() (ms int64) {
		for _, report := range m.Reports() {
			if report.Sync != nil {
				ms = max(ms, report.Sync.OffsetsMs)
			}
		}
		return ms
	}
	now := time.Now().UnixMilli()
	m.Await("a round of group offsets", func() bool { return begun() > now })
}
