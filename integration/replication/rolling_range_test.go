//go:build integration

package replication

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// An offset between the high watermark and the log end offset is not out of range, and its records
// are not visible (B026 of package regressions).
func TestBetweenHighWatermarkAndEnd(t *testing.T) {
	t.Parallel()
	w := startWithMinISR(t, "min.insync.replicas=1", "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000")
	// The paused follower must not be the active controller, which confirms that an offset is out
	// of range.
	leader := w.Controller()
	follower := leader%3 + 1
	w.CreateOn("t", []int32{leader, follower})
	w.AwaitISR("t", leader, follower)
	w.Node(follower).Signal(syscall.SIGSTOP)
	// Clients that do not know of the follower do not wait for it.
	acksOne := w.NewClient(kgo.SeedBrokers(w.Node(leader).Address), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	for i := range 5 {
		check.NoError(t, acksOne.ProduceSync(w.Within(), &kgo.Record{Topic: "t", Value: []byte{byte(i)}}).FirstErr())
	}
	for offset, want := range map[int64]protocol.Error{0: 0, 3: 0, 5: 0, 6: protocol.ErrOffsetOutOfRange, -1: protocol.ErrOffsetOutOfRange} {
		p := fetchAt(w, leader, 12, offset, -1, "")
		if code := protocol.Error(p.ErrorCode); code != want || len(p.RecordBatches) > 0 || want == 0 && p.HighWatermark != 0 {
			t.Errorf("a fetch at %d: %v, %d bytes, high watermark %d", offset, code, len(p.RecordBatches), p.HighWatermark)
		}
	}
	w.Node(follower).Signal(syscall.SIGCONT)
	w.Await("the follower to have them", func() bool { return len(fetchAt(w, leader, 12, 0, -1, "").RecordBatches) > 0 })
}

// Leaderships rotate, and a node is paused until it leaves the ISRs. No broker may meanwhile report
// an acknowledged offset as out of range or the topic as unknown, in an old or a new version. A
// consumer without a reset policy continues (B027 of package regressions).
func TestNeverOutOfRange(t *testing.T) {
	t.Parallel()
	const partitions = 6
	w := startWithMinISR(t, "replica.lag.time.max.ms=1000", "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500")
	w.Create("t", partitions)
	w.AwaitISR("t", 1, 2, 3)
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer running.Wait()
	defer stop()

	acked := &ends{}
	// These clients give up on the paused node quickly.
	impatient := []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second)}
	producer := w.NewClient(append(impatient, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			r := &kgo.Record{Topic: "t", Partition: int32(i % partitions), Value: []byte(fmt.Sprint(i))}
			if err := producer.ProduceSync(w.Within(), r).FirstErr(); err != nil {
				t.Errorf("record %d: %v", i, err)
				return
			}
			acked.raise(r.Partition, r.Offset+1)
		}
	})
	from := make(map[int32]kgo.Offset)
	for p := range int32(partitions) {
		from[p] = kgo.NewOffset().At(0)
	}
	consumer := w.NewClient(append(impatient, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": from}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	read := &ends{}
	running.Go(func() {
		for {
			fetches := consumer.PollFetches(ctx)
			if ctx.Err() != nil {
				return
			}
			fetches.EachError(func(_ string, p int32, err error) { t.Errorf("the consumer, partition %d: %v", p, err) })
			fetches.EachRecord(func(r *kgo.Record) {
				if next := read.of(r.Partition); r.Offset != next {
					t.Errorf("partition %d is read on at %d, not at %d", r.Partition, r.Offset, next)
				}
				read.raise(r.Partition, r.Offset+1)
			})
		}
	})
	topicID := describeAt(w, 1, harness.MetadataRequest("t")).TopicID
	var mu sync.Mutex
	answers := make([]int, 3)
	for _, id := range []int32{1, 2, 3} {
		for _, version := range []int16{10, 17} {
			// A paused node responds when it resumes.
			client := w.NewClient(kgo.MaxVersions(fetchVersion(version)), kgo.RequestTimeoutOverhead(w.Patience))
			running.Go(func() {
				n := fetchAcknowledged(ctx, w, client, id, topicID, partitions, acked)
				mu.Lock()
				answers[id-1] += n
				mu.Unlock()
			})
		}
	}
	w.Await("records", func() bool { return acked.sum() > 100 })
	for round := range 12 {
		rotate(w, "t", partitions, round)
		if round == 5 {
			still := w.Controller()%3 + 1
			w.Node(still).Signal(syscall.SIGSTOP)
			w.AwaitISR("t", w.Others(still)...)
			before := acked.sum()
			w.Await("records without it", func() bool { return acked.sum() > before+100 })
			w.Node(still).Signal(syscall.SIGCONT)
			w.AwaitISR("t", 1, 2, 3)
		}
	}
	w.Await("the consumer to have it all", func() bool { return read.sum() >= acked.sum() })
	stop()
	running.Wait()
	t.Logf("%d records, %v answers of the nodes", acked.sum(), answers)
}

// ends are the end offsets of partitions.
type ends struct {
	mu sync.Mutex
	at [64]int64
}

func (e *ends) raise(partition int32, to int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.at[partition] = max(e.at[partition], to)
}

func (e *ends) of(partition int32) int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.at[partition]
}

func (e *ends) sum() (all int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, at := range e.at {
		all += at
	}
	return all
}

// fetchAcknowledged fetches acknowledged offsets from one node until ctx ends, without an epoch and
// whether or not the node leads. It returns the number of responses.
func fetchAcknowledged(ctx context.Context, w *harness.World, client *kgo.Client, id int32, topicID [16]byte, partitions int32, acked *ends) (answers int) {
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) { // leaves CPU time to the nodes
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = rand.Int32N(partitions)
		// The end offset is included, because a consumer that has read everything fetches there.
		p.FetchOffset, p.PartitionMaxBytes = max(0, acked.of(p.Partition)-rand.Int64N(3)), 1000
		req := requests.Fetch("t", topicID, p)
		req.MaxBytes = 1000
		resp, err := client.Broker(int(id)).Request(ctx, req)
		if err != nil {
			if ctx.Err() == nil {
				w.T.Errorf("node %d: %v", id, err)
			}
			return answers
		}
		answers++
		switch code := protocol.Error(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode); code {
		case protocol.None, protocol.ErrNotLeaderForPartition, protocol.ErrOffsetNotAvailable:
		default:
			w.T.Errorf("node %d answers a fetch of partition %d at %d, which was acknowledged: %v", id, p.Partition, p.FetchOffset, code)
		}
	}
	return answers
}

// rotate moves each partition's leadership to the next broker.
func rotate(w *harness.World, topic string, partitions int32, round int) {
	w.T.Helper()
	wanted := make([][]int32, partitions)
	for id := range wanted {
		for i := range 3 {
			wanted[id] = append(wanted[id], int32((id+round+i)%3+1))
		}
	}
	w.Move(topic, wanted...)
	w.Await("the leaders to be others", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, requests.ElectLeaders(requests.Preferred, topic, requests.Partitions(partitions)...))
		for _, p := range w.Partitions(topic) {
			if p.Leader != wanted[p.Partition][0] {
				return false
			}
		}
		return true
	})
}
