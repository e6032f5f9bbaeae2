//go:build integration

package mirror

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// The commands that many tests run.
const (
	status   = "mirror status old"
	health   = "cluster health"
	verify   = "mirror verify old $S"
	promote  = "mirror promote old --all $S --yes --quiet 200ms"
	failover = "mirror failover old --all --yes"
)

// start starts one klamm node as the source, and one as the target. Both get the settings.
func start(t *testing.T, settings ...string) (m *mirrortest.Mirror, source, target *harness.World) {
	t.Helper()
	m = mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: settings}), 1, settings...)
	return m, m.Source.World, m.Target
}

// create creates a topic with a replica on every broker. It waits for the deletion of an earlier topic.
func create(w *harness.World, topic string, partitions int32, configs ...string) {
	w.T.Helper()
	req := requests.CreateTopics(requests.Topic(topic, partitions, int16(len(w.Nodes)), configs...))
	w.Await("the creation of "+topic, func() bool {
		err := kerr.ErrorForCode(harness.Ask[*kmsg.CreateTopicsResponse](w, req).Topics[0].ErrorCode)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return false
		}
		check.NoError(w.T, err)
		return true
	})
	w.Ends(topic)
}

func deleteTopic(w *harness.World, topic string) {
	w.T.Helper()
	check.NoError(w.T, kerr.ErrorForCode(harness.Ask[*kmsg.DeleteTopicsResponse](w, requests.DeleteTopics(topic)).Topics[0].ErrorCode))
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
