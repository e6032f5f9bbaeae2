//go:build integration

package groups

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

func TestAcquireModesAndTheInFlightLimit(t *testing.T) {
	q := newQueue(t, "share.partition.max.record.locks=100")
	for range 4 {
		q.put(40)
	}
	a, b := q.consumer("a"), q.consumer("b")
	a.request.MaxRecords, a.request.BatchSize = 50, 10
	a.expect("0-39/1 40-79/1")
	b.request.MaxRecords, b.request.ShareAcquireMode = 15, 1
	b.expect("80-94/1")
	if len(b.values) != 40 || b.values[81] != "value 1" {
		t.Errorf("the response has %v, want the batch from offset 80", b.values)
	}
	b.expect("95-99/1")
	b.expectNothing()
	a.acknowledge(0, 9, accept)
	b.expect("100-109/1")
	q.awaitOffsets(10, 150)
}

// The fetches would wait for longer than the test does.
func TestWaitingFetchWakes(t *testing.T) {
	q := newQueue(t)
	q.put(2)
	a, b := q.consumer("a"), q.consumer("b")
	a.expect("0-1/1")
	b.expectNothing()
	b.request.MaxWaitMillis = int32(2 * q.Patience.Milliseconds())
	for _, step := range []struct {
		cause func()
		want  string
	}{
		{func() { a.acknowledge(0, 0, release) }, "0-0/2"},
		{func() { q.put(1) }, "2-2/1"},
		{a.client.Close, "1-1/2"},
	} {
		got := make(chan string, 1)
		go func() { got <- b.poll() }()
		step.cause()
		if ranges := <-got; ranges != step.want {
			t.Fatalf("the fetch returned %q, want %s", ranges, step.want)
		}
	}
}

func TestFetchWaitsForMinBytes(t *testing.T) {
	q := newQueue(t)
	q.put(1)
	a := q.consumer("a")
	a.request.MinBytes, a.request.MaxWaitMillis = 300, int32(2*q.Patience.Milliseconds())
	got := make(chan string, 1)
	go func() { got <- a.poll() }()
	q.awaitOffsets(0, 1)
	q.put(200)
	if ranges := <-got; ranges != "0-200/1" {
		t.Errorf("the fetch returned %q, want both batches", ranges)
	}
}

func TestLocksExpireUpToTheDeliveryLimit(t *testing.T) {
	q := newQueue(t, "share.delivery.count.limit=2")
	q.put(2)
	a, b := q.consumer("a"), q.consumer("b")
	a.expect("0-1/1")
	q.configure("share.record.lock.duration.ms=1000")
	q.Await("the shorter lock duration", func() bool {
		resp, err := a.send(q.Leader(q.name))
		return err == nil && resp.AcquisitionLockTimeoutMillis == 1000
	})
	a.acknowledge(1, 1, renew) // which shortens this lock only
	b.expect("1-1/2")
	if err := a.tryAcknowledge(1, 1, accept); !errors.Is(err, protocol.ErrInvalidRecordState) {
		t.Errorf("accepting a record after its lock expired: %v", err)
	}
	a.acknowledge(0, 0, accept)
	q.awaitOffsets(2, 0)
	b.expectNothing()
}

func TestFirstStartOffsetFollowsTheResetPolicy(t *testing.T) {
	for policy, want := range map[string]int64{"earliest": 0, "by_duration:PT1H30M": 2, "by_duration:PT1.5S": 5, "latest": 5} {
		t.Run(policy, func(t *testing.T) {
			q := newQueue(t, "share.auto.offset.reset="+policy)
			q.putAged(2, 2*time.Hour)
			q.putAged(3, time.Hour)
			q.consumer("a").poll()
			q.awaitOffsets(want, 5-want)
		})
	}
}

func TestIsolationLevels(t *testing.T) {
	for level, want := range map[string][2]string{
		"read_committed":   {"0-0/1", "4-4/1"},
		"read_uncommitted": {"0-0/1 2-2/1 4-4/1", ""},
	} {
		t.Run(level, func(t *testing.T) {
			q := newQueue(t, "share.isolation.level="+level)
			producer := q.NewClient(kgo.TransactionalID(q.name), kgo.DefaultProduceTopic(q.name), kgo.TransactionTimeout(10*time.Minute))
			begin := func() {
				check.NoError(t, errors.Join(producer.BeginTransaction(), producer.ProduceSync(q.Within(), kgo.StringRecord("v")).FirstErr()))
			}
			end := func(how kgo.TransactionEndTry) {
				check.NoError(t, producer.EndTransaction(q.Within(), how))
			}
			begin()
			end(kgo.TryCommit)
			begin()
			end(kgo.TryAbort)
			begin()
			a := q.consumer("a")
			a.expect(want[0])
			a.expectNothing()
			if end(kgo.TryCommit); want[1] != "" {
				a.expect(want[1])
			} else {
				a.acknowledge(2, 2, accept)
			}
			a.acknowledge(0, 0, accept)
			a.acknowledge(4, 4, accept)
			q.Await("the markers to be skipped", func() bool { a.expectNothing(); start, lag := q.describe(); return start == 6 && lag == 0 })
		})
	}
}

func TestDeletedRecordsAreSkipped(t *testing.T) {
	q := newQueue(t)
	q.put(10)
	a := q.consumer("a")
	a.expect("0-9/1")
	a.acknowledge(0, 4, release)
	q.put(10)
	harness.Ask[*kmsg.DeleteRecordsResponse](q.World, &kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: q.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 15}},
	}}})
	a.expect("15-19/1")
	a.acknowledge(5, 9, accept)
	q.awaitOffsets(15, 5)
}

func TestCompactedRecordsAreSkipped(t *testing.T) {
	q := newQueue(t)
	q.SetTopicConfigs(q.name, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0", "max.compaction.lag.ms=1")
	q.putAged(3, time.Minute)
	a := q.consumer("a")
	a.expect("0-2/1")
	a.acknowledge(0, 2, release)
	q.putAged(3, time.Minute)
	q.putAged(3, time.Minute)
	q.Put(q.name, "other=1") // which rolls the segment
	q.Await("the first two batches to be compacted", func() bool { return q.ReplicaRecords(1, q.name, false)[0].Offset == 6 })
	a.request.MaxRecords = 1
	a.expect("6-8/1")
	q.awaitOffsets(6, 4)
}

func TestFetchQuotaThrottlesShareConsumers(t *testing.T) {
	q := newQueue(t)
	q.put(100)
	harness.Ask[*kmsg.AlterClientQuotasResponse](q.World, &kmsg.AlterClientQuotasRequest{
		Entries: []kmsg.AlterClientQuotasRequestEntry{harness.Quota("client-id="+q.name, "consumer_byte_rate=10")},
	})
	a := q.consumer("a")
	a.client = q.NewClient(kgo.ClientID(q.name))
	q.Await("a throttled response", func() bool {
		resp, err := a.send(1)
		return err == nil && resp.ThrottleMillis > 0
	})
}
