//go:build integration

package groups

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// The first consumer's idle session keeps the share partition loaded during the changes.
func TestResetAndDeletedOffsetsReachTheLeader(t *testing.T) {
	q := newQueue(t)
	q.put(5)
	a := q.consumer("a")
	a.expect("0-4/1")
	a.acknowledge(0, 4, accept)

	q.member.Leave()
	q.member = nil
	altered, err := grouptest.Ask(q.World, q.name, &kmsg.AlterShareGroupOffsetsRequest{GroupID: q.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: q.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}},
	}}}, func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	if err != nil || altered.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("reset: %v, %+v", err, altered)
	}
	q.awaitOffsets(2, 3)
	b := q.consumer("b")
	b.expect("2-4/1")
	b.acknowledge(2, 4, accept)

	q.member.Leave()
	q.member = nil
	deleted, err := grouptest.Ask(q.World, q.name, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: q.name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: q.name}}},
		func(r *kmsg.DeleteShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	if err != nil || deleted.Topics[0].ErrorCode != 0 {
		t.Fatalf("delete: %v, %+v", err, deleted)
	}
	q.awaitOffsets(-1, -1)
	q.consumer("c").expect("0-4/1")
}

func TestStateSurvivesPruningAndAKill(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, shareSettings("share.coordinator.state.topic.num.partitions=1", "share.coordinator.snapshot.update.records.per.snapshot=3",
		"share.coordinator.state.topic.prune.interval.ms=50", "share.coordinator.cold.partition.snapshot.interval.ms=50")...)
	q := queueIn(n.World())
	q.put(10)
	a := q.consumer("a")
	a.expect("0-9/1")
	a.acknowledge(1, 1, release)
	for offset := int64(3); offset < 10; offset++ {
		a.acknowledge(offset, offset, accept)
	}
	q.Await("the state log to be pruned", func() bool {
		return harness.Ask[*kmsg.ListOffsetsResponse](q.World, &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: protocol.ShareGroupStateTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -2}},
		}}}).Topics[0].Partitions[0].Offset >= 9
	})
	n.Kill()
	n.Restart()
	a.expect("0-0/1 1-1/2 2-2/1")
}

// Kafka chooses the latest offset again, and so loses the record.
func TestLatestIsChosenOnlyOnce(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, shareSettings()...)
	q := queueIn(n.World(), "share.auto.offset.reset=latest")
	q.put(3)
	a := q.consumer("a")
	a.expectNothing()
	q.awaitOffsets(3, 0)
	q.put(1)
	a.expect("3-3/1")
	n.Kill()
	n.Restart()
	a.expect("3-3/1")
}

func TestSessionsAreLimitedAndNeedTheFeature(t *testing.T) {
	t.Parallel()
	q := queueIn(harness.Start(t, shareSettings("group.share.max.share.sessions=1")...).World())
	a, b := q.consumer("a"), q.consumer("b")
	if _, err := a.send(1); err != nil {
		t.Fatal(err)
	}
	if _, err := b.send(1); !errors.Is(err, protocol.ErrShareSessionLimitReached) {
		t.Errorf("the second session: %v", err)
	}
	a.client.Close()
	q.Await("the first session to end with its connection", func() bool { _, err := b.send(1); return err == nil })

	harness.Ask[*kmsg.UpdateFeaturesResponse](q.World, &kmsg.UpdateFeaturesRequest{TimeoutMillis: 60_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{
		Feature: "share.version", UpgradeType: 2,
	}}})
	q.Await("share groups to be disabled", func() bool { _, err := b.send(1); return errors.Is(err, protocol.ErrUnsupportedVersion) })
}

func TestMetricsCountSessionsAndAcknowledgements(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, shareSettings(harness.WithMetrics)...)
	q := queueIn(n.World())
	q.put(7)
	a := q.consumer("a")
	a.expect("0-6/1")
	a.acknowledge(0, 2, accept)
	a.acknowledge(3, 5, reject, release, release)
	got, _ := n.Metrics()
	for name, want := range map[string]float64{
		"kafka_server_sharesessioncache_sharesessionscount":                              1,
		"kafka_server_sharepartitionmetrics_inflightmessagecount":                        3,
		"kafka_server_share_coordinator_metrics_write_total":                             3,
		`kafka_server_sharegroupmetrics_recordacknowledgements_total{ackType="Accept"}`:  3,
		`kafka_server_sharegroupmetrics_recordacknowledgements_total{ackType="Release"}`: 2,
		`kafka_server_sharegroupmetrics_recordacknowledgements_total{ackType="Reject"}`:  1,
	} {
		if got[name] != want {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
}
