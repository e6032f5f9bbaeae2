package role

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

func TestDisabledCleanerIsAProblemOnceALogIsCompacted(t *testing.T) {
	withBroker(t, "log.cleaner.enable=false", func(t *testing.T, n *node) {
		n.create(topicRequest("events"))
		n.expectInternalProblem("cleaner")
		n.create(topicRequest("prices", "cleanup.policy=compact"))
		n.expectInternalProblem("cleaner", "task_stalled", "1 compacted log(s) grow", "log.cleaner.enable")
	})
}

func (n *node) produceAt(topic string, timestamp time.Time) {
	n.t.Helper()
	b := batch.NewBuilder(batch.Options{})
	b.Append(batch.Record{Timestamp: timestamp.UnixMilli(), Key: []byte("key"), Value: make([]byte, 600)})
	records, err := b.Build()
	n.must(err)
	produced := ask[*kmsg.ProduceResponse](n, &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		TopicID: n.topicID(topic), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}},
	}}}).Topics[0].Partitions[0]
	n.mustSucceed(produced.ErrorCode, produced.ErrorMessage)
}

func TestTimestampInTheFutureIsAProblemUntilItsAdviceIsFollowed(t *testing.T) {
	withBroker(t, "log.retention.check.interval.ms=1000 log.initial.task.delay.ms=0 log.cleaner.backoff.ms=1000", func(t *testing.T, n *node) {
		const small, anyTime = "internal.segment.bytes=1000", "message.timestamp.after.max.ms=9223372036854775807"
		n.create(topicRequest("events", small, anyTime, "retention.ms=3000"))
		n.create(topicRequest("prices", small, anyTime, "cleanup.policy=compact", "min.compaction.lag.ms=3000"))
		n.create(topicRequest("skewed", small, "retention.ms=3000"))
		future := time.Now().AddDate(10, 0, 0)
		for topic, first := range map[string]time.Time{"events": future, "prices": future, "skewed": time.Now().Add(time.Hour)} {
			n.produceAt(topic, first)
			n.produceAt(topic, time.Now())
			n.produceAt(topic, time.Now())
		}
		time.Sleep(time.Minute)
		n.expectInternalProblem("events", "task_stalled: the retention of events-0", future.UTC().Format(time.RFC3339), "delete-records events/0 --before 1")
		n.expectInternalProblem("prices", "task_stalled: the compaction of prices-0", "min.compaction.lag.ms=0")
		n.expectInternalProblem("skewed")

		ask[*kmsg.DeleteRecordsResponse](n, &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "events", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}},
		}})
		n.alter(kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "prices",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "min.compaction.lag.ms", Value: new("0")}},
		})
		time.Sleep(time.Minute)
		n.awaitProblem(problem.TaskStalled, false)
		n.awaitMetric(`kafka_log_log_logstartoffset{partition="0",topic="events"}`, 3)
	})
}

func TestUncleanableLogAndLongHeldTombstonesAreNamedWithTheirCauses(t *testing.T) {
	tp := protocol.TopicPartition{Topic: "prices", Partition: 4}
	found := append(
		uncleanableProblems(1, []storage.UncleanableLog{{TopicPartition: tp, Err: errors.New("the CRC is wrong")}}),
		heldRemovalProblems(1, []replica.RemovalHold{
			{TopicPartition: tp, Replica: 2, Reason: replica.HoldNotCompacted, Since: time.Now().Add(-time.Minute)},
			{TopicPartition: tp, Replica: 3, Reason: replica.HoldUnavailable, Since: time.Now().Add(-2 * time.Hour)},
		})...)
	want := []string{"cannot compact prices-4, so that log grows: the CRC is wrong", "for 2h0m0s, because the replica on broker 3 is unavailable"}
	if len(found) != len(want) {
		t.Fatalf("the problems are %v", found)
	}
	for i, p := range found {
		if p.Kind != problem.TaskStalled || p.Topic != tp.Topic || !strings.Contains(p.Message, want[i]) {
			t.Errorf("got %+v, want %q", p, want[i])
		}
	}
}
