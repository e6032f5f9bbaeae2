package fetch

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

// dataWorld has a Handler for the replicas of a datatest.World.
type dataWorld struct {
	*datatest.World
	fetch *Handler
}

func newDataWorld(t testing.TB) *dataWorld {
	w := datatest.New(t)
	return &dataWorld{w, New(Config{}, w, w.Manager, w.Log())}
}

func (w *dataWorld) call(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	w.T.Helper()
	return w.Call(w.fetch.Handle, req).(*kmsg.FetchResponse)
}

// fetchedPartition sends a fetch, and returns the only partition of the response.
func (w *dataWorld) fetchedPartition(req *kmsg.FetchRequest) *kmsg.FetchResponseTopicPartition {
	w.T.Helper()
	resp := w.call(req)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		w.T.Fatalf("response %+v", resp)
	}
	return &resp.Topics[0].Partitions[0]
}

// describeFetched prints a partition's error, the base offsets of its batches, and its three
// offsets.
func describeFetched(p *kmsg.FetchResponseTopicPartition) string {
	bases := []int64{}
	for rest := p.RecordBatches; len(rest) > 0; {
		b, tail, err := batch.Next(rest)
		if err != nil {
			return err.Error()
		}
		bases, rest = append(bases, b.BaseOffset()), tail
	}
	return fmt.Sprintf("%s %v hw=%d lso=%d start=%d", protocol.Error(p.ErrorCode), bases, p.HighWatermark, p.LastStableOffset, p.LogStartOffset)
}

func TestFetchVersions(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 1)
	w.Append("t", 3)
	w.Append("t", 2)
	for version := int16(4); version <= 18; version++ {
		p := w.fetchedPartition(datatest.FetchRequest(version, "t", 0))
		want := "NONE [0 3] hw=5 lso=5 start=0"
		if version < 5 {
			want = "NONE [0 3] hw=5 lso=5 start=-1"
		}
		if got := describeFetched(p); got != want {
			t.Errorf("version %d: %s", version, got)
		}
		if p.AbortedTransactions != nil {
			t.Errorf("version %d: aborted transactions %v", version, p.AbortedTransactions)
		}
	}
}

func TestOnlyConsumersReadsCountAsBytesOut(t *testing.T) {
	w := newDataWorld(t)
	traffic := w.Partition(w.Topic("t", 1, 1)).Traffic()
	w.Append("t", 3)
	req := datatest.FetchRequest(12, "t", 0)
	consumed := len(w.fetchedPartition(req).RecordBatches)
	req.ReplicaID = protocol.DebuggingReplica
	w.fetchedPartition(req)
	if got := traffic.Of(replica.BytesOut); consumed == 0 || got != int64(consumed) {
		t.Errorf("%d bytes are counted, want the consumer's %d", got, consumed)
	}
}

func TestFetchResponses(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 1)
	w.Append("t", 3)
	zstd := datatest.TopicConfig()
	zstd.Recompress, zstd.Codec = true, batch.CodecZstd
	w.Configs["zstd"] = zstd
	w.Topic("zstd", 1, 1)
	const refused = " [] hw=-1 lso=-1 start=-1"
	for _, tc := range []struct {
		name    string
		version int16
		topic   string
		change  func(*kmsg.FetchRequest, *kmsg.FetchRequestTopicPartition)
		want    string
		null    bool // the aborted transactions
	}{
		{"from the middle of a batch", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 1 }, "NONE [0] hw=3 lso=3 start=0", true},
		{"at the end", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 3 }, "NONE [] hw=3 lso=3 start=0", true},
		{"beyond the end", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 4 }, "OFFSET_OUT_OF_RANGE" + refused, true},
		{"negative", 4, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = -1 }, "OFFSET_OUT_OF_RANGE [] hw=-1 lso=-1 start=-1", true},
		{"read committed", 12, "t", func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.IsolationLevel = 1 }, "NONE [0] hw=3 lso=3 start=0", false},
		{"isolation of two", 12, "t", func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.IsolationLevel = 2 }, "UNKNOWN_SERVER_ERROR" + refused, false},
		{"negative limits", 12, "t", func(r *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) {
			r.MaxBytes, p.PartitionMaxBytes = -1, -1
		}, "UNKNOWN_SERVER_ERROR" + refused, true},
		{"no such topic", 12, "none", nil, "UNKNOWN_TOPIC_OR_PARTITION" + refused, false},
		{"no such id", 13, "none", nil, "UNKNOWN_TOPIC_ID" + refused, false},
		{"no such partition", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.Partition = 5 }, "UNKNOWN_TOPIC_OR_PARTITION" + refused, false},
		{"partition of minus one", 13, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.Partition = -1 }, "UNKNOWN_TOPIC_OR_PARTITION" + refused, false},
		{"leader epoch of the future", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = 7 }, "UNKNOWN_LEADER_EPOCH" + refused, true},
		{"leader epoch of minus two", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = -2 }, "NONE [0] hw=3 lso=3 start=0", true},
		{"last epoch of the future", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.LastFetchedEpoch = 5 }, "OFFSET_OUT_OF_RANGE" + refused, true},
		{"diverging", 12, "t", func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) {
			p.FetchOffset, p.LastFetchedEpoch = 9, 0
		}, "NONE [] hw=3 lso=3 start=0", true},
		{"as itself", 12, "t", func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.ReplicaID = 1 }, "NOT_LEADER_FOR_PARTITION" + refused, true},
		{"as a stranger", 15, "t", func(r *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) {
			r.ReplicaState.ID, p.CurrentLeaderEpoch = 5, 0
		}, "UNKNOWN_LEADER_EPOCH" + refused, true},
		{"as a debugger", 12, "t", func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.ReplicaID = -2 }, "NONE [0] hw=3 lso=3 start=0", true},
		{"zstd for an old client", 9, "zstd", nil, "UNSUPPORTED_COMPRESSION_TYPE" + refused, false},
		{"zstd for a newer client", 10, "zstd", nil, "NONE [] hw=0 lso=0 start=0", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			req := datatest.FetchRequest(tc.version, tc.topic, 0)
			if tc.change != nil {
				tc.change(req, &req.Topics[0].Partitions[0])
			}
			p := w.fetchedPartition(req)
			if got := describeFetched(p); got != tc.want {
				t.Errorf("got  %s\nwant %s", got, tc.want)
			}
			if null := p.AbortedTransactions == nil; null != tc.null {
				t.Errorf("aborted transactions are null: %v, want %v", null, tc.null)
			}
			if diverges := p.DivergingEpoch.EndOffset >= 0; diverges != (tc.name == "diverging") {
				t.Errorf("diverging epoch %+v", p.DivergingEpoch)
			}
		})
	}
}

// Only the first batch of a response may exceed the limits.
func TestFetchLimits(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 2)
	for _, partition := range []int32{0, 0, 1} {
		w.AppendTo("t", partition, 100)
	}
	size := int32(len(datatest.PlainBatch(100)))
	for _, tc := range []struct{ max, partition, first, second int32 }{
		{1 << 20, 1 << 20, 2, 1},
		{1, 1, 1, 0},
		{0, 0, 1, 0},
		{1 << 20, 1, 1, 0},
		{100, 1 << 20, 1, 0},
		{1 << 20, size, 1, 1},
		{2*size + 10, 1 << 20, 2, 0},
		{3 * size, 1 << 20, 2, 1},
	} {
		req := datatest.FetchRequest(13, "t", 0)
		req.MaxBytes = tc.max
		req.Topics[0].Partitions[0].PartitionMaxBytes = tc.partition
		second := req.Topics[0].Partitions[0]
		second.Partition = 1
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
		got := w.call(req).Topics[0].Partitions
		if a, b := int32(len(got[0].RecordBatches))/size, int32(len(got[1].RecordBatches))/size; a != tc.first || b != tc.second {
			t.Errorf("limits %d and %d: %d and %d batches, want %d and %d", tc.max, tc.partition, a, b, tc.first, tc.second)
		}
	}
}

func TestFetchListedTwice(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 1)
	w.Append("t", 1)
	for _, many := range []bool{false, true} {
		req := datatest.FetchRequest(12, "t", 0)
		twice := req.Topics[0].Partitions[0]
		twice.FetchOffset = 1
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, twice)
		if many {
			for i := range FewPartitions {
				none := twice
				none.Partition = int32(100 + i)
				req.Topics[0].Partitions = append(req.Topics[0].Partitions, none)
			}
		}
		resp := w.call(req)
		if got := describeFetched(&resp.Topics[0].Partitions[0]); got != "NONE [] hw=1 lso=1 start=0" {
			t.Errorf("response %s", got)
		}
	}
}

// TestFetchWaits checks when a fetch ends.
func TestFetchWaits(t *testing.T) {
	for _, tc := range []struct {
		name             string
		maxWait          int32 // ms
		minBytes         int32
		offset           int64
		nothing          bool // the request has no partition
		want             time.Duration
		appendAt, lostAt time.Duration
	}{
		{name: "no wait allowed", maxWait: 0, minBytes: 100, want: 0},
		{name: "negative wait", maxWait: -1, minBytes: 1, want: 0},
		{name: "no bytes wanted", maxWait: 5000, minBytes: 0, want: 0},
		{name: "no partition", maxWait: 5000, minBytes: 1, nothing: true, want: 0},
		{name: "an error", maxWait: 5000, minBytes: 1, offset: 9, want: 0},
		{name: "until the deadline", maxWait: 700, minBytes: 1, want: 700 * time.Millisecond},
		{name: "until a record comes", maxWait: 5000, minBytes: 1, appendAt: time.Second, want: time.Second},
		{name: "until enough come", maxWait: 5000, minBytes: 150, appendAt: time.Second, want: 2 * time.Second},
		{name: "until too few have come", maxWait: 2500, minBytes: 100_000, appendAt: time.Second, want: 2500 * time.Millisecond},
		{name: "until the leader changes", maxWait: 5000, minBytes: 1, lostAt: time.Second, want: time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newDataWorld(t)
				id := w.Topic("t", 1, 1)
				if tc.appendAt > 0 {
					go func() {
						for range 2 {
							time.Sleep(tc.appendAt) // on the fake clock, while the fetch waits
							w.Append("t", 1)
						}
					}()
				}
				if tc.lostAt > 0 {
					go func() { time.Sleep(tc.lostAt); w.Lead(id, 2) }()
				}
				req := datatest.FetchRequest(12, "t", tc.offset)
				req.MaxWaitMillis, req.MinBytes = tc.maxWait, tc.minBytes
				req.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
				if tc.nothing {
					req.Topics = nil
				}
				begin := time.Now()
				resp := w.call(req)
				if got := time.Since(begin); got != tc.want {
					t.Errorf("responded after %v, want %v", got, tc.want)
				}
				switch {
				case tc.nothing:
				case tc.lostAt > 0:
					if code := resp.Topics[0].Partitions[0].ErrorCode; protocol.Error(code) != protocol.ErrFencedLeaderEpoch {
						t.Errorf("error %d", code)
					}
				case tc.appendAt > 0:
					if len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
						t.Error("no records")
					}
				}
				time.Sleep(time.Minute) // let the producer end
			})
		})
	}
}

func TestFetchCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("t", 1, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		req := datatest.FetchRequest(12, "t", 0)
		req.MaxWaitMillis = 60_000
		begin := time.Now()
		a := datatest.Complete(ctx, w.fetch.Handle(ctx, w.Request(req)))
		if !errors.Is(a.Close, context.DeadlineExceeded) || time.Since(begin) != time.Second {
			t.Errorf("response %+v after %v", a, time.Since(begin))
		}
	})
}

// From v16 on, the response to a fetch from a former leader names the new one (KIP-951).
func TestFetchFromNewLeader(t *testing.T) {
	w := newDataWorld(t)
	id := w.Topic("t", 1, 1, 1, 2)
	w.Lead(id, 2)
	for _, version := range []int16{15, 16} {
		req := datatest.FetchRequest(version, "t", 0)
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
		resp := w.call(req)
		p := &resp.Topics[0].Partitions[0]
		if protocol.Error(p.ErrorCode) != protocol.ErrFencedLeaderEpoch {
			t.Fatalf("version %d: %+v", version, p)
		}
		named := p.CurrentLeader.LeaderID == 2 && p.CurrentLeader.LeaderEpoch == 1 && len(resp.Brokers) == 1 && resp.Brokers[0].Host == "two"
		if named != (version >= 16) {
			t.Errorf("version %d: leader %+v at %+v", version, p.CurrentLeader, resp.Brokers)
		}
	}
}

// A session that uses topic IDs reports the deletion and the recreation of its topic.
func TestSessionOfRecreatedTopic(t *testing.T) {
	w := newDataWorld(t)
	first := w.Topic("t", 1, 1)
	w.Append("t", 1)
	req := datatest.FetchRequest(13, "t", 1)
	req.SessionEpoch = 0
	session := w.call(req).SessionID
	next := func() protocol.Error {
		t.Helper()
		req.SessionEpoch++
		again := kmsg.NewPtrFetchRequest()
		again.Version, again.SessionID, again.SessionEpoch = 13, session, req.SessionEpoch
		resp := w.call(again)
		if len(resp.Topics) == 0 {
			return protocol.None
		}
		return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if code := next(); code != protocol.None {
		t.Errorf("unchanged: %v", code)
	}
	w.Apply(&record.RemoveTopic{TopicID: first})
	if code := next(); code != protocol.ErrUnknownTopicOrPartition {
		t.Errorf("deleted: %v", code)
	}
	w.Topic("t", 2, 1)
	if code := next(); code != protocol.ErrInconsistentTopicID {
		t.Errorf("recreated: %v", code)
	}
}

// A parked fetch holds no segment file.
func TestFetchReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("t", 1, 1)
		w.Append("t", 1)
		run := w.fetch.newRun(datatest.FetchRequest(12, "t", 0), w.Request(datatest.FetchRequest(12, "t", 0)))
		run.addPartitions(datatest.FetchRequest(12, "t", 0))
		w.fetch.resolve(run)
		run.read()
		if run.items[0].fetched.Records == nil {
			t.Fatal("nothing was read")
		}
		run.minBytes, run.deadline = 1<<20, time.Now().Add(time.Second)
		answer := make(chan server.Answer, 1)
		go func() { answer <- run.wait(t.Context()) }()
		synctest.Wait()
		if run.items[0].fetched.Records != nil {
			t.Error("the parked fetch holds what it read")
		}
		w.Append("t", 1) // too little, so the fetch reads and parks again
		for _, p := range (<-answer).Parts {
			if p.Region != nil {
				p.Region.Release() // panics if it was released before
			}
		}
	})
}

// A fetch's allocations do not depend on its records.
func TestFetchAllocations(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("few", 1, 1)
	w.Topic("many", 1, 1)
	w.Append("few", 1)
	for range 20 {
		w.Append("many", 500)
	}
	cost := func(topic string) float64 {
		req := w.Request(datatest.FetchRequest(12, topic, 0))
		return testing.AllocsPerRun(50, func() {
			for _, p := range w.fetch.Handle(t.Context(), req).Parts {
				if p.Region != nil {
					p.Region.Release()
				}
			}
		})
	}
	few, many := cost("few"), cost("many")
	t.Logf("%v allocations for one batch of one record, %v for 20 of 500", few, many)
	if many > few+1 || few > 12 {
		t.Errorf("%v allocations for one batch of one record, %v for 20 of 500", few, many)
	}
}

// countedPermissions counts the wake-ups of a parked fetch, each of which refreshes its permissions.
type countedPermissions struct {
	server.Permissions
	wakeUps int
	stop    func()
}

func (p *countedPermissions) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool {
	return true
}

func (p *countedPermissions) Refresh() bool {
	if p.wakeUps++; p.wakeUps == 100 {
		p.stop() // Time stands still in a synctest bubble while a goroutine spins.
	}
	return false
}

func TestFollowerWithTooFewBytesWakesOncePerAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("t", 1, 1, 1, 2)
		w.Append("t", 1)
		go func() {
			time.Sleep(time.Second) // on the fake clock, while the fetch waits
			w.Append("t", 1)
		}()
		body := datatest.FollowerFetch("t")
		body.MaxWaitMillis, body.MinBytes = 5000, 65536
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		counted := &countedPermissions{stop: stop}
		req := &server.Request{Body: body, Conn: &server.Conn{}, Received: time.Now(), Permissions: counted}
		answer := w.fetch.Handle(ctx, req).Wait(ctx)
		if counted.wakeUps != 2 || answer.Close != nil {
			t.Errorf("%d wake-ups, want one for the append and one at the deadline; error: %v", counted.wakeUps, answer.Close)
		}
		time.Sleep(time.Minute) // let the producer end
	})
}

func TestFollowerWithMoreRecordsThanFitDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("t", 1, 1, 1, 2)
		for range 10 {
			w.Append("t", 1)
		}
		req := datatest.FollowerFetch("t")
		req.MaxWaitMillis, req.MinBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 5000, 200, 200
		begin := time.Now()
		if w.call(req); time.Since(begin) > 0 {
			t.Errorf("responded after %v", time.Since(begin))
		}
	})
}
