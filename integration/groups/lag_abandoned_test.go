//go:build integration

package groups

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/promtest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

const (
	day             = 24 * hour
	abandonedGroups = 5000
)

// oldCommit is a commit for partition 0 that a group made some time ago.
type oldCommit struct {
	group, topic string
	offset       int64
	age          time.Duration
}

// loadCommits writes commits to the log of the coordinator, and restarts it. A commit request
// cannot set its own time.
func (w *observed) loadCommits(commits ...oldCommit) {
	w.T.Helper()
	var records []*kgo.Record
	for _, c := range commits {
		key := kmsg.OffsetCommitKey{Version: 1, Group: c.group, Topic: c.topic}
		value := kmsg.OffsetCommitValue{Version: 3, Offset: c.offset, LeaderEpoch: -1, CommitTimestamp: time.Now().Add(-c.age).UnixMilli()}
		records = append(records, &kgo.Record{Topic: protocol.OffsetsTopic, Key: key.AppendTo(nil), Value: value.AppendTo(nil)})
	}
	writer := w.NewClient(kgo.ClientID("__admin_client"), kgo.DisableIdempotentWrite())
	check.NoError(w.T, writer.ProduceSync(w.Within(), records...).FirstErr())
	w.coordinator.Stop()
	w.coordinator.Restart()
}

// abandoned returns the last commits of abandonedGroups groups, at offsets below an end.
func abandoned(topic string, end int64, age time.Duration) (commits []oldCommit) {
	for i := range int64(abandonedGroups) {
		commits = append(commits, oldCommit{fmt.Sprint("abandoned-", i), topic, i % end, age})
	}
	return commits
}

// awaitMeasurement moves a group to an offset, and waits for a measurement that has seen the move.
// The topic's records must be three hours old.
func (w *observed) awaitMeasurement(group, topic string, offset, end int64) {
	w.T.Helper()
	w.Commit(group, topic, offset)
	w.awaitLag(group, topic, float64(end-offset), 3*hour)
}

// The records at the abandoned positions exceed what one measurement may read.
func TestAbandonedGroupsCostNoReadsAndHideNoLag(t *testing.T) {
	harness.Soak(t)
	const batches, batchBytes, rounds = 1500, 100_000, 5
	for name, age := range map[string]time.Duration{"for an hour": hour, "for two days": 2 * day} {
		t.Run(name, func(t *testing.T) {
			w := startNode(t, "klamm.metrics.lag.interval.ms=500")
			producer := w.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
			for range batches {
				r := &kgo.Record{Topic: "orders", Value: make([]byte, batchBytes), Timestamp: time.Now().Add(-3 * hour)}
				check.NoError(t, producer.ProduceSync(w.Within(), r).FirstErr())
			}
			w.loadCommits(abandoned("orders", batches-100, age)...)
			w.awaitMeasurement("billing", "orders", batches-50, batches)
			w.awaitSeries(map[string]float64{`klamm_group_lag_omitted{reason="unknown"}`: 0})

			read := func() int64 {
				io, err := aged.IOOf(w.coordinator.PID())
				check.NoError(t, err)
				return io.Read
			}
			before := read()
			for i := range int64(rounds) {
				w.awaitMeasurement("billing", "orders", batches-40+i, batches)
			}
			perMove := (read() - before) / rounds
			t.Logf("the node read %d bytes for each move of the live group", perMove)
			if perMove > 10*batchBytes {
				t.Errorf("that is far more than its batch of %d bytes", batchBytes)
			}
		})
	}
}

func TestGroupHasNoAgeAfterADayWithoutActivity(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.produce("orders", 0, "key", 3*hour, hour)
	w.loadCommits(oldCommit{"nightly", "orders", 0, 23 * hour}, oldCommit{"old", "orders", 0, 25 * hour})
	w.awaitLag("nightly", "orders", 2, 3*hour)
	w.awaitSeries(map[string]float64{lagSeries("records", "old", "orders"): 2, `klamm_group_lag_omitted{reason="inactive"}`: 1})
	if series, _ := w.coordinator.Metrics(); series[lagSeries("seconds", "old", "orders")] != 0 {
		t.Error("the inactive group has a lag in seconds")
	}
	w.Commit("old", "orders", 0)
	w.awaitLag("old", "orders", 2, 3*hour)
}

func TestAlertsIgnoreDeadGroupsAndDeletedTopics(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "metrics listener that Prometheus can scrape without a certificate")
	listener := "localhost:" + harness.FreePort(t)
	w := startNode(t, "klamm.metrics.listener="+listener, "klamm.metrics.lag.interval.ms=500")
	w.Patience = 2 * time.Minute
	w.produce("orders", 0, "key", 3*hour, 3*hour, 3*hour)
	w.loadCommits(append(abandoned("orders", 3, 2*day), oldCommit{"stuck", "orders", 0, 2 * day}, oldCommit{"died", "orders", 0, 2 * day})...)
	w.deleteUsedTopics(2000)

	// Neither group commits. Only their members tell them from the abandoned ones.
	grouptest.Settle(2, grouptest.Join(w.World, grouptest.Consumer, "stuck", "only", "orders"))
	grouptest.JoinClassic(w.World, "died", "orders").Leave()
	w.awaitSeries(map[string]float64{`klamm_group_members{group="stuck"}`: 1})

	awaitOnlyAlerts(w.World, promtest.StartWithAlerts(w.World, listener), map[string][]string{
		"KlammGroupLagging": {"Group stuck is 3h", "Group died is 3h"},
	})
}

// deleteUsedTopics creates topics, commits an offset of a group of its own for each, and deletes them.
func (w *observed) deleteUsedTopics(count int) {
	w.T.Helper()
	const perRequest = 100
	for first := 0; first < count; first += perRequest {
		var names []string
		create := requests.CreateTopics()
		for i := range perRequest {
			names = append(names, fmt.Sprint("deleted-", first+i))
			create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: names[i], NumPartitions: 1, ReplicationFactor: 1})
		}
		for _, created := range harness.Ask[*kmsg.CreateTopicsResponse](w.World, create).Topics {
			if code := protocol.Error(created.ErrorCode); code != protocol.None {
				w.T.Fatalf("create %s: %v", created.Topic, code)
			}
			w.Commit("reader-of-"+created.Topic, created.Topic, 0)
		}
		for _, deleted := range harness.Ask[*kmsg.DeleteTopicsResponse](w.World, requests.DeleteTopics(names...)).Topics {
			if code := protocol.Error(deleted.ErrorCode); code != protocol.None {
				w.T.Fatalf("delete a topic: %v", code)
			}
		}
	}
}

// awaitOnlyAlerts waits until each named alert fires once with each of its texts, and no other fires.
func awaitOnlyAlerts(w *harness.World, p *promtest.Server, want map[string][]string) {
	w.T.Helper()
	var firing map[string]string
	defer func() { w.T.Logf("firing: %.2000s", fmt.Sprint(firing)) }()
	w.Await(fmt.Sprint("only the alerts ", want), func() bool {
		firing = p.Firing()
		// The test machine's disk may really be short of space.
		delete(firing, "KlammDiskShortOfSpace")
		return maps.EqualFunc(firing, want, func(got string, texts []string) bool {
			isMissing := func(text string) bool { return !strings.Contains(got, text) }
			return strings.Count(got, "\n") == len(texts) && !slices.ContainsFunc(texts, isMissing)
		})
	})
}
