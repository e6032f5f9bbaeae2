//go:build integration

package groups

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

func startShareCluster(t *testing.T) *harness.World {
	return harness.NewWorld(t, harness.StartCluster(t, 3, shareSettings("share.coordinator.state.topic.replication.factor=3",
		"share.coordinator.state.topic.min.isr=2", "default.replication.factor=3", "min.insync.replicas=2")...))
}

// Each round kills the partition's leader. The share coordinator is killed with it, or survives.
func TestConfirmedAcknowledgementsSurviveKilledLeaders(t *testing.T) {
	t.Parallel()
	q := queueIn(startShareCluster(t))
	q.AwaitISR(q.name, 1, 2, 3)
	q.put(10)
	a := q.consumer("a")
	a.expect("0-9/1")

	leader := q.Leader(q.name)
	resp, err := q.consumer("b").send(q.Others(leader)[0])
	check.NoError(t, err)
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != int16(protocol.ErrNotLeaderForPartition) || p.CurrentLeader.LeaderID != leader || len(resp.NodeEndpoints) != 1 {
		t.Errorf("a follower responds %+v, want a redirection to %d", resp, leader)
	}

	for round, want := range []string{"0-0/2 3-9/1", "0-0/3 5-9/1"} {
		first := int64(1 + 2*round)
		a.acknowledge(0, 0, release)
		a.acknowledge(first, first+1, accept, reject)
		leader := q.Leader(q.name)
		q.Node(leader).Kill()
		q.Await("another leader", func() bool { next := q.Leader(q.name); return next != leader && next > 0 })
		a.expect(want)
		q.Node(leader).Restart()
		q.AwaitCanStop(q.Leader(q.name))
	}
	q.awaitOffsets(0, 6)
}

// coordinator returns the queue's share coordinator.
func (q *queue) coordinator() (broker int32) {
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: 2, CoordinatorKeys: []string{fmt.Sprintf("%s:%s:0", q.name, protocol.UUID(q.topicID))}}
	q.Await("a share coordinator", func() bool {
		found := harness.AskAt[*kmsg.FindCoordinatorResponse](q.World, 1, req).Coordinators[0]
		broker = found.NodeID
		return found.ErrorCode == 0
	})
	return broker
}

func TestLocksSurviveAKilledShareCoordinator(t *testing.T) {
	t.Parallel()
	w := startShareCluster(t)
	q := queueIn(w)
	for q.coordinator() == q.Leader(q.name) {
		q = queueIn(w)
	}
	q.put(4)
	a := q.consumer("a")
	a.expect("0-3/1")
	a.acknowledge(1, 1, accept)
	victim := q.coordinator()
	q.AwaitCanStop(victim)
	q.Node(victim).Kill()
	a.acknowledge(2, 2, accept) // which waits for the next coordinator
	a.acknowledge(0, 0, release)
	a.expect("0-0/2")
	q.awaitOffsets(0, 2)
}

// ledger is what franz-go's share consumers have seen.
type ledger struct {
	mu        sync.Mutex
	delivered map[string]bool
	confirmed map[string]time.Time
	repeats   []string
}

const lockDuration = 5 * time.Second

// consume accepts every record. A record counts as repeated if the client received it after
// its acceptance was confirmed; it may have waited in the client's buffer since.
func (l *ledger) consume(ctx context.Context, w *harness.World, group, topic string) {
	var mu sync.Mutex
	failed := false
	client := w.NewClient(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(20), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			mu.Lock()
			defer mu.Unlock()
			failed = failed || !results.Ok()
		}))
	defer client.Close()
	for ctx.Err() == nil {
		records := client.PollFetches(ctx).Records()
		l.mu.Lock()
		for _, r := range records {
			if at, ok := l.confirmed[string(r.Value)]; ok && at.Before(r.AcquisitionDeadline().Add(-lockDuration)) {
				l.repeats = append(l.repeats, fmt.Sprintf("%s, confirmed %v ago", r.Value, time.Since(at)))
			}
			l.delivered[string(r.Value)] = true
			r.Ack(kgo.AckAccept)
		}
		l.mu.Unlock()
		err := client.FlushAcks(ctx)
		mu.Lock()
		l.mu.Lock()
		for _, r := range records {
			if err == nil && !failed {
				l.confirmed[string(r.Value)] = time.Now()
			}
		}
		failed = false
		l.mu.Unlock()
		mu.Unlock()
	}
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.delivered)
}

func TestNoRecordIsLostOrRepeatedWhileBrokersAreKilled(t *testing.T) {
	harness.Soak(t)
	w := startShareCluster(t)
	w.Create("jobs", 6)
	grouptest.Configure(w, "workers", "share.auto.offset.reset", "earliest")
	grouptest.Configure(w, "workers", "share.record.lock.duration.ms", fmt.Sprint(lockDuration.Milliseconds()))
	grouptest.Configure(w, "workers", "share.delivery.count.limit", "10")
	l := &ledger{delivered: make(map[string]bool), confirmed: make(map[string]time.Time)}
	ctx, stop := context.WithCancel(t.Context())
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer stop()
	for range 5 {
		consumers.Go(func() { l.consume(ctx, w, "workers", "jobs") })
	}
	producer, total := w.NewClient(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(512)), 0
	for round := range int32(6) {
		var records []*kgo.Record
		for range 20_000 {
			records, total = append(records, &kgo.Record{Topic: "jobs", Value: strconv.AppendInt(nil, int64(total), 10)}), total+1
		}
		check.NoError(t, producer.ProduceSync(w.Within(), records...).FirstErr())
		w.Await("consumers to be busy", func() bool { return l.count() > total-19_000 })
		victim := round%3 + 1
		w.Node(victim).Kill()
		w.Await("every record to be delivered", func() bool { return l.count() == total })
		w.Node(victim).Restart()
		w.AwaitCanStop(victim%3 + 1)
	}
	stop()
	consumers.Wait()
	if len(l.repeats) > 0 || len(l.confirmed) < total/2 {
		t.Errorf("%d of %d records were confirmed, and %d were then delivered again: %.300q", len(l.confirmed), total, len(l.repeats), fmt.Sprint(l.repeats))
	}
}
