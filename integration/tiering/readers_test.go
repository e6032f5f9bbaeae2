//go:build integration

package tiering

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

func TestReadCommittedSkipsAbortsAcrossRemoteSegments(t *testing.T) {
	w := startTopic(t, 1, []int32{1})
	long, short := txntest.Start(w.World, "long", 2), txntest.Start(w.World, "short", 1)
	send := func(p *txntest.Producer) int64 { return p.Send(events, 0, strings.Repeat("x", 600)) } // two fill a segment
	var committed []int64
	for range 3 {
		send(long)
		send(short)
		short.Abort()
		committed = append(committed, send(short), send(short))
		short.Commit()
	}
	check.Equal(t, "the last uploaded offset while a transaction is open", w.lookUp(requests.LatestTiered).Offset, -1)
	long.Abort()
	last := send(long)
	committed = append(committed, last)
	long.Commit()
	w.configure(tiertest.Eager...)
	w.Await("all records to be remote", func() bool { return w.lookUp(requests.EarliestLocal).Offset > last })

	for from := range last + 1 {
		first, _ := slices.BinarySearch(committed, from)
		if got := w.readCommitted(from, last); !slices.Equal(got, committed[first:]) {
			t.Errorf("from offset %d, a consumer got the offsets %v, want %v", from, got, committed[first:])
		}
	}
	member := w.joinShare("share.isolation.level=read_committed")
	check.Equal(t, "the offsets of a share consumer", fmt.Sprint(acquireUpTo(member, last)), fmt.Sprint(committed))
}

func (w *tieredTopic) readCommitted(from, last int64) (offsets []int64) {
	client := w.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{events: {0: kgo.NewOffset().At(from)}}))
	defer client.Close()
	for !slices.Contains(offsets, last) {
		fetches := client.PollFetches(w.Within())
		check.NoError(w.T, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })
	}
	return offsets
}

func (w *tieredTopic) joinShare(configs ...string) *grouptest.Member {
	for _, config := range append([]string{"share.auto.offset.reset=earliest"}, configs...) {
		key, value, _ := strings.Cut(config, "=")
		grouptest.Configure(w.World, "workers", key, value)
	}
	member := grouptest.Join(w.World, grouptest.Share, "workers", "worker", events)
	grouptest.Settle(1, member)
	return member
}

func acquireUpTo(member *grouptest.Member, last int64) (offsets []int64) {
	for !slices.Contains(offsets, last) {
		offsets = append(offsets, slices.Sorted(maps.Keys(member.Acquire(events)))...)
	}
	return offsets
}

// The records are acquired while they are local, so the dead letter and the second delivery each
// need a download.
func TestShareRecordsBecomeRemoteWhileAcquired(t *testing.T) {
	w := startTopic(t, 1, []int32{1}, "errors.deadletterqueue.auto.create.topics.enable=true")
	w.configure("local.retention.bytes=-2")
	w.put(3)
	member := w.joinShare("errors.deadletterqueue.topic.name=dlq.events", "errors.deadletterqueue.copy.record.enable=true")
	check.Equal(t, "the acquired records", len(acquireUpTo(member, 29)), 30)
	w.configure(tiertest.Eager...)
	w.awaitOffset(requests.EarliestLocal, 30)
	member.Acknowledge(events, 9, grouptest.Reject, grouptest.Reject)
	member.Acknowledge(events, 25, grouptest.Release)
	check.Equal(t, "the delivery counts", fmt.Sprint(member.Acquire(events)), "map[25:2]")
	w.Leader("dlq.events")
	w.MustHave("dlq.events", []string{valueAt(9), valueAt(10)})
}

func TestTimeLookupsInLargeRemoteSegments(t *testing.T) {
	w := startTopic(t, 1, []int32{1})
	w.configure("segment.bytes=1048576", "internal.segment.bytes") // four blocks
	var records []*kgo.Record
	var times []int64
	for i := range int64(200) {
		times = append(times, w.timeAt(i+i*37%50)) // not in order
		records = append(records, &kgo.Record{Topic: events, Value: make([]byte, 10_000), Timestamp: time.UnixMilli(times[i])})
	}
	producer := w.NewClient(kgo.ProducerBatchMaxBytes(50_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check.NoError(t, producer.ProduceSync(w.Within(), records...).FirstErr())
	w.configure(tiertest.Eager...)
	w.awaitOffset(requests.EarliestLocal, 200)
	for at := w.baseMs - 7; at <= slices.Max(times)+7; at += 7 {
		want := slices.IndexFunc(times, func(ms int64) bool { return ms >= at })
		check.Equal(t, fmt.Sprint("the offset of time ", at), w.lookUp(at).Offset, int64(want))
	}
	check.Equal(t, "the offset of the largest timestamp", w.lookUp(requests.MaxTimestamp).Offset, int64(slices.Index(times, slices.Max(times))))
}

func TestLagCountsRemoteRecords(t *testing.T) {
	w := startTopic(t, 2, []int32{1}, harness.WithMetrics, "klamm.metrics.lag.interval.ms=50")
	w.CreateOn(protocol.OffsetsTopic, []int32{1})
	for _, leader := range []int32{1, 2} { // the coordinator, and another broker
		w.moveTo(leader)
		w.offload(3)
		w.Commit("reader", events, 5+int64(leader))
		w.Await("the lag", func() bool {
			series, _ := w.Node(1).Metrics()
			return series[`klamm_group_lag_records{group="reader",topic="events"}`] == float64(w.end-5-int64(leader))
		})
	}
}

func TestFollowerServesRemoteRecords(t *testing.T) {
	w := startTopic(t, 2, []int32{1, 2}, "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector", "broker.rack=$NODE")
	w.offload(4)
	w.awaitLocal(2, 30)
	w.mustServe(2, 0)
	req := requests.Fetch(events, requests.NoID, requests.From(0, 0))
	req.Rack = filepath.Dir(w.Node(2).Config())
	check.Equal(t, "the preferred read replica", w.send(1, 12, req).(*kmsg.FetchResponse).Topics[0].Partitions[0].PreferredReadReplica, 2)
}

// TestTieredProfileReadsRemotely keeps the soak part tiered from passing on local records.
func TestTieredProfileReadsRemotely(t *testing.T) {
	t.Setenv("KLAMM_PROFILE", "tiered")
	w := harness.Start(t).World()
	w.CreateOn(events, []int32{1})
	w.Produce(events, "a", "b")
	w.MustHave(events, []string{"a", "b"})
	resp := harness.Ask[*kmsg.ListOffsetsResponse](w, requests.ListOffsets(events, requests.EarliestLocal, 0))
	check.Equal(t, "the first local offset", resp.Topics[0].Partitions[0].Offset, 2)
}
