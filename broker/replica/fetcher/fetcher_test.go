package fetcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

var topicID = protocol.UUID{'T'}

// leader is a scripted broker 2. The test supplies the response to each request.
type leader struct {
	requests  chan kmsg.Request
	responses chan any // a kmsg.Response or an error
}

func (l *leader) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	l.requests <- req
	select {
	case result := <-l.responses:
		if err, ok := result.(error); ok {
			return nil, err
		}
		return result.(kmsg.Response), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *leader) Close() error { return nil }

// world is broker 1 with partitions of topic t that broker 2 leads.
type world struct {
	*leader
	dials   atomic.Int32
	pool    *Pool
	fs      *vfs.Mem
	manager *replica.Manager
	img     *metadata.Image
	// config applies to the logs from the next change of a config record on.
	config storage.LogConfig
	// slowSyncs delays the syncs of the directory of partition 0 by slowSync.
	slowSyncs atomic.Bool
}

// throttled is the topic's follower.replication.throttled.replicas.
var throttled quota.Replicas

// run runs a test in a synctest bubble, with the given number of partitions.
func run(t *testing.T, partitions int, do func(w *world)) {
	runWith(t, partitions, storage.DefaultLogConfig(), do)
}

// runWith is run with a configuration of the logs.
func runWith(t *testing.T, partitions int, config storage.LogConfig, do func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{leader: &leader{requests: make(chan kmsg.Request, 100), responses: make(chan any, 100)}, config: config}
		pool := New(Config{
			Node: 1, Epoch: func() protocol.BrokerEpoch { return 7 },
			Addr: func(protocol.NodeID) (string, bool) { return "b2:9092", true },
			Dial: func(context.Context, string) (Conn, error) { w.dials.Add(1); return w.leader, nil },
		}, zerolog.Nop())
		w.pool = pool
		fs := vfs.NewMem()
		w.fs = fs
		meta := storage.MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{9}}
		if err := storage.Format(fs, "/data", meta, time.Now()); err != nil {
			t.Fatal(err)
		}
		dir, err := storage.OpenDir(fs, "/data", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		store, err := storage.OpenStore(t.Context(), slowFS{fs, w}, []*storage.Dir{dir}, storage.DefaultStoreConfig(), zerolog.Nop())
		if err != nil {
			t.Fatal(err)
		}
		w.manager = replica.NewManager(replica.Config{
			Node: 1, Store: replica.NewStore(store), Puller: pool,
			TopicConfig: func(*metadata.Image, string) replica.TopicConfig {
				return replica.TopicConfig{Log: w.config, MinInSyncReplicas: 1, FollowerThrottled: throttled}
			},
		}, zerolog.Nop())
		w.img = metadata.Empty()
		recs := []record.Record{&record.Topic{Name: "t", TopicID: topicID}}
		for id := range int32(partitions) {
			recs = append(recs, &record.Partition{
				PartitionID: id, TopicID: topicID, Leader: 2, LeaderEpoch: 3,
				Replicas: []protocol.NodeID{2, 1}, ISR: []protocol.NodeID{2, 1}, Directories: make([]protocol.UUID, 2),
			})
		}
		w.replay(t, recs...)
		do(w)
		pool.Close()
		if err := store.Close(1, w.manager.HighWatermarks()); err != nil {
			t.Error(err)
		}
	})
}

func (w *world) replay(t *testing.T, recs ...record.Record) {
	t.Helper()
	delta := imagetest.Delta(t, w.img, recs...)
	w.img = delta.Apply(w.img.Offset()+1, 1, 0)
	w.manager.Apply(delta, w.img)
}

// fetch returns the next request, which must be a Fetch.
func (w *world) fetch(t *testing.T) *kmsg.FetchRequest {
	t.Helper()
	req, ok := (<-w.requests).(*kmsg.FetchRequest)
	if !ok {
		t.Fatal("the request is not a Fetch")
	}
	return req
}

// partitions returns the partition numbers in a fetch.
func partitions(req *kmsg.FetchRequest) (ids []int32) {
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			ids = append(ids, p.Partition)
		}
	}
	return ids
}

// response builds a fetch response with one partition for each function.
func response(session int32, parts ...func(*kmsg.FetchResponseTopicPartition)) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = session
	topic := kmsg.NewFetchResponseTopic()
	topic.TopicID = topicID
	for _, set := range parts {
		p := kmsg.NewFetchResponseTopicPartition()
		set(&p)
		topic.Partitions = append(topic.Partitions, p)
	}
	resp.Topics = append(resp.Topics, topic)
	return resp
}

// records returns a batch of n records at an offset, in leader epoch 3.
func records(t *testing.T, offset int64, n int) []byte {
	t.Helper()
	b := batch.NewBuilder(batch.Options{})
	for range n {
		b.Append(batch.Record{Value: []byte("v")})
	}
	built, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	one, _, err := batch.Next(built)
	if err != nil {
		t.Fatal(err)
	}
	one.SetBaseOffset(offset)
	one.SetLeaderEpoch(3)
	return one
}

func (w *world) wantEnd(t *testing.T, id int32, end, highWatermark int64) {
	t.Helper()
	synctest.Wait()
	p, ok := w.manager.Partition(topicID, id)
	if !ok {
		t.Fatal("no partition", id)
	}
	at, _ := p.Position()
	if at.Offset != end || at.HighWatermark != highWatermark {
		t.Fatalf("partition %d ends at %d with high watermark %d, want %d and %d", id, at.Offset, at.HighWatermark, end, highWatermark)
	}
}

// After the first fetch, a request lists only the changed partitions. Of a truncated response, the
// whole batches are appended.
func TestSession(t *testing.T) {
	run(t, 2, func(w *world) {
		first := w.fetch(t)
		if got := partitions(first); !slices.Equal(got, []int32{0, 1}) || first.SessionEpoch != 0 || first.ReplicaState.ID != 1 || first.ReplicaState.Epoch != 7 {
			t.Fatalf("first fetch: %v, %+v", got, first)
		}
		if p := first.Topics[0].Partitions[0]; p.CurrentLeaderEpoch != 3 || p.FetchOffset != 0 || p.LastFetchedEpoch != -1 {
			t.Fatalf("partition 0: %+v", p)
		}
		two := append(records(t, 0, 2), records(t, 2, 3)...)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.Partition, p.RecordBatches, p.HighWatermark = 1, two[:len(two)-1], 1
		})
		second := w.fetch(t)
		w.wantEnd(t, 1, 2, 1)
		if got := partitions(second); !slices.Equal(got, []int32{1}) || second.SessionID != 9 || second.SessionEpoch != 1 {
			t.Fatalf("second fetch: %v, %+v", got, second)
		}
		if p := second.Topics[0].Partitions[0]; p.FetchOffset != 2 || p.LastFetchedEpoch != 3 || p.HighWatermark != 1 {
			t.Fatalf("partition 1: %+v", p)
		}
		// Partition 0 is reassigned, so the session forgets it.
		w.replay(t, &record.PartitionChange{
			TopicID: topicID, PartitionID: 0, Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
			Replicas: []protocol.NodeID{2}, ISR: []protocol.NodeID{2},
		})
		w.responses <- response(9)
		if third := w.fetch(t); len(third.Topics) != 0 || len(third.ForgottenTopics) != 1 || third.SessionEpoch != 2 {
			t.Fatalf("third fetch: %+v", third)
		}
		// The leader has lost the session, so a full fetch follows.
		lost := response(0)
		lost.ErrorCode = int16(protocol.ErrFetchSessionIDNotFound)
		w.responses <- lost
		if fourth := w.fetch(t); !slices.Equal(partitions(fourth), []int32{1}) || fourth.SessionID != 0 || fourth.SessionEpoch != 0 {
			t.Fatalf("fourth fetch: %+v", fourth)
		}
	})
}

// The follower truncates its log where it diverges from the leader's.
func TestDiverging(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.RecordBatches = append(records(t, 0, 2), records(t, 2, 2)...)
		})
		w.fetch(t)
		w.wantEnd(t, 0, 4, 0)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = 3, 2
		})
		if req := w.fetch(t); req.Topics[0].Partitions[0].FetchOffset != 2 {
			t.Fatalf("fetch %+v", req)
		}
		w.wantEnd(t, 0, 2, 0)
	})
}

// A partition with an error backs off while the others continue. A new leader epoch ends the
// backoff.
func TestBackoff(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		corrupt := records(t, 0, 1)
		corrupt[len(corrupt)-1] ^= 1
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(protocol.ErrNotLeaderForPartition) },
			func(p *kmsg.FetchResponseTopicPartition) { p.Partition, p.RecordBatches = 1, corrupt })
		start := time.Now()
		w.wantEnd(t, 1, 0, 0)
		w.replay(t, &record.PartitionChange{
			TopicID: topicID, PartitionID: 1, Leader: 2, LeaderRecovery: record.RecoveryUnchanged,
		})
		if req := w.fetch(t); !slices.Equal(partitions(req), []int32{1}) || req.Topics[0].Partitions[0].CurrentLeaderEpoch != 4 || time.Since(start) > 0 {
			t.Fatalf("fetch %+v after %v", req, time.Since(start))
		}
		time.Sleep(2 * time.Second)
		w.responses <- response(9)
		if req := w.fetch(t); !slices.Equal(partitions(req), []int32{0}) {
			t.Fatalf("fetch %+v", req)
		}
	})
}

// A fetch of the other partitions ends when a partition's backoff does.
func TestBackoffBoundsFetch(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(protocol.ErrUnknownLeaderEpoch) })
		req := w.fetch(t)
		if most := firstBackoff + time.Millisecond; len(partitions(req)) != 0 || time.Duration(req.MaxWaitMillis)*time.Millisecond > most {
			t.Fatalf("fetch of %v waits %d ms, want %v", partitions(req), req.MaxWaitMillis, most)
		}
		time.Sleep(time.Duration(req.MaxWaitMillis) * time.Millisecond)
		w.responses <- response(9)
		if req := w.fetch(t); !slices.Equal(partitions(req), []int32{0}) || req.MaxWaitMillis != 500 {
			t.Fatalf("fetch %+v", req)
		}
	})
}

// After a lost connection, the fetcher reconnects and replaces its session.
func TestConnectionLost(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.responses <- response(9)
		w.fetch(t)
		w.responses <- errors.New("connection reset")
		if req := w.fetch(t); w.dials.Load() != 2 || req.SessionID != 9 || req.SessionEpoch != 0 {
			t.Fatalf("after %d dials: %+v", w.dials.Load(), req)
		}
	})
}

// The follower starts over if the leader has deleted its next offset.
func TestStartOver(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(protocol.ErrOffsetOutOfRange) })
		for _, offset := range []int64{40, 50} {
			req, ok := (<-w.requests).(*kmsg.ListOffsetsRequest)
			if !ok || req.Topics[0].Partitions[0].CurrentLeaderEpoch != 3 {
				t.Fatalf("request %+v", req)
			}
			resp := kmsg.NewPtrListOffsetsResponse()
			topic := kmsg.NewListOffsetsResponseTopic()
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Offset = offset
			topic.Partitions = append(topic.Partitions, p)
			resp.Topics = append(resp.Topics, topic)
			w.responses <- resp
		}
		if req := w.fetch(t); req.Topics[0].Partitions[0].FetchOffset != 40 {
			t.Fatalf("fetch %+v", req)
		}
		w.wantEnd(t, 0, 40, 40)
		// The leader's log start offset has risen again meanwhile.
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.RecordBatches, p.LogStartOffset, p.HighWatermark = records(t, 44, 3), 45, 50
		})
		if p := w.fetch(t).Topics[0].Partitions[0]; p.FetchOffset != 47 || p.LogStartOffset != 45 {
			t.Fatalf("fetch %+v", p)
		}
		if _, err := w.fs.Stat("/data/t-0/00000000000000000044.log"); err != nil {
			t.Errorf("the log does not begin with its first batch: %v", err)
		}
	})
}

// The next response reuses the memory of a fetch response, so the records are appended before a
// ListOffsets request is sent.
func TestRecordsBeforeNextRequest(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		kept := records(t, 0, 2)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(protocol.ErrOffsetOutOfRange) },
			func(p *kmsg.FetchResponseTopicPartition) { p.Partition, p.RecordBatches = 1, kept })
		if req, ok := (<-w.requests).(*kmsg.ListOffsetsRequest); !ok {
			t.Fatalf("request %+v", req)
		}
		clear(kept)
		w.responses <- errors.New("connection reset")
		if req := w.fetch(t); !slices.Equal(partitions(req), []int32{0, 1}) || req.Topics[0].Partitions[1].FetchOffset != 2 {
			t.Fatalf("fetch %+v", req)
		}
	})
}

// A replica on a full volume fetches the same records again, and continues once there is space.
func TestFullVolume(t *testing.T) {
	run(t, 1, func(w *world) {
		full := true
		w.fs.SetHook(func(op vfs.Op) error {
			if full && op.Kind == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		w.fetch(t)
		for range 2 {
			w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches, p.HighWatermark = records(t, 0, 2), 2 })
			w.wantEnd(t, 0, 0, 0)
			if req := w.fetch(t); req.Topics[0].Partitions[0].FetchOffset != 0 {
				t.Fatalf("fetch %+v", req)
			}
		}
		full = false
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches, p.HighWatermark = records(t, 0, 2), 2 })
		w.fetch(t)
		w.wantEnd(t, 0, 2, 2)
	})
}

// With flush.messages=1, a fetch reports only synced records, so a power cut at that moment loses
// none of them.
func TestFlushBeforeFetch(t *testing.T) {
	config := storage.DefaultLogConfig()
	config.FlushMessages = 1
	runWith(t, 2, config, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = records(t, 0, 2) },
			func(p *kmsg.FetchResponseTopicPartition) { p.Partition, p.RecordBatches = 1, records(t, 0, 3) })
		req := w.fetch(t)
		after := w.fs.Crash(nil)
		if got := partitions(req); !slices.Equal(got, []int32{0, 1}) {
			t.Fatalf("fetch of %v", got)
		}
		for id, want := range []int{len(records(t, 0, 2)), len(records(t, 0, 3))} {
			file := fmt.Sprintf("/data/t-%d/00000000000000000000.log", id)
			if data, err := vfs.ReadFile(after, file); err != nil || len(data) != want {
				t.Errorf("after a power cut %s has %d bytes, %v, want %d", file, len(data), err, want)
			}
		}
		// A failed sync takes the partition offline, and its position is not reported.
		w.fs.SetHook(func(op vfs.Op) error {
			if op.Kind == "sync" {
				return errors.New("input/output error")
			}
			return nil
		})
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = records(t, 2, 1) })
		synctest.Wait()
		w.fs.SetHook(nil)
		for len(w.requests) > 0 {
			if req := w.fetch(t); len(req.Topics) != 0 {
				t.Errorf("after the failure: %+v", req.Topics)
			}
		}
	})
}

// A follower saves a new log start offset before a fetch reports it, because DeleteRecords may be
// waiting for that. One write covers all partitions.
func TestSaveStartBeforeFetch(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches, p.HighWatermark = records(t, 0, 3), 3 },
			func(p *kmsg.FetchResponseTopicPartition) {
				p.Partition, p.RecordBatches, p.HighWatermark = 1, records(t, 0, 3), 3
			})
		w.fetch(t)
		writes := 0
		w.fs.SetHook(func(op vfs.Op) error {
			if op.Kind == "rename" && strings.Contains(op.Path, "log-start-offset-checkpoint") {
				writes++
			}
			return nil
		})
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.LogStartOffset = 3, 1 },
			func(p *kmsg.FetchResponseTopicPartition) { p.Partition, p.HighWatermark, p.LogStartOffset = 1, 3, 2 })
		req := w.fetch(t)
		after := w.fs.Crash(nil)
		w.fs.SetHook(nil)
		for _, p := range req.Topics[0].Partitions {
			want := fmt.Sprintf("t %d %d\n", p.Partition, p.Partition+1)
			data, err := vfs.ReadFile(after, "/data/log-start-offset-checkpoint")
			if err != nil || !strings.Contains(string(data), want) || p.LogStartOffset != int64(p.Partition)+1 {
				t.Errorf("partition %d reports log start offset %d; after a power cut %q, %v", p.Partition, p.LogStartOffset, data, err)
			}
		}
		if len(partitions(req)) != 2 || writes != 1 {
			t.Errorf("reported %v after %d writes", partitions(req), writes)
		}
	})
}
