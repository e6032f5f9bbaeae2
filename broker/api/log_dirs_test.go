package api

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// twoDirs has two log directories. The first holds a known partition and one that the metadata
// lacks. The second holds a future replica of the known one.
type twoDirs struct {
	dirs    []*storage.Dir
	logs    map[protocol.TopicPartition]*storage.Log
	futures map[protocol.TopicPartition]*storage.Log
	moves   []string
}

func (d *twoDirs) Futures() map[protocol.TopicPartition]*storage.Log { return d.futures }

// MoveTo records the call, and accepts it for a local replica.
func (d *twoDirs) MoveTo(tp protocol.TopicPartition, p *replica.Partition, path string) error {
	d.moves = append(d.moves, fmt.Sprintf("%s here %t to %s", tp, p != nil, path))
	if path == "/three" {
		return protocol.ErrLogDirNotFound
	}
	if p == nil {
		return protocol.ErrReplicaNotAvailable
	}
	return nil
}

func (d *twoDirs) Dirs() []*storage.Dir { return d.dirs }

func (d *twoDirs) Get(tp protocol.TopicPartition) (*storage.Log, bool) {
	l, ok := d.logs[tp]
	return l, ok
}

func (d *twoDirs) Logs() iter.Seq2[protocol.TopicPartition, *storage.Log] { return maps.All(d.logs) }

func newTwoDirs(t *testing.T) *twoDirs {
	mem := vfs.NewMem()
	d := &twoDirs{logs: map[protocol.TopicPartition]*storage.Log{}}
	for i, path := range []string{"/one", "/two"} {
		meta := storage.MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{byte(i + 1)}}
		if err := storage.Format(mem, path, meta, time.UnixMilli(0)); err != nil {
			t.Fatal(err)
		}
		dir, err := storage.OpenDir(mem, path, time.UnixMilli(0))
		if err != nil {
			t.Fatal(err)
		}
		d.dirs = append(d.dirs, dir)
	}
	for _, tp := range []protocol.TopicPartition{{Topic: "t"}, {Topic: "old", Partition: 3}} {
		l, err := storage.OpenLog(mem, "/one/"+tp.String(), storage.LogOptions{Config: storage.DefaultLogConfig(), Dir: d.dirs[0]})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.AppendAsLeader(datatest.PlainBatch(1), 0, storage.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		d.logs[tp] = l
	}
	l, err := storage.OpenLog(mem, "/two/t-0.1-future", storage.LogOptions{Config: storage.DefaultLogConfig(), Dir: d.dirs[1]})
	if err != nil {
		t.Fatal(err)
	}
	d.futures = map[protocol.TopicPartition]*storage.Log{{Topic: "t"}: l}
	return d
}

func TestLogDirs(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 1)
	w.Topic("away", 2, 2, 2)
	store := newTwoDirs(t)
	h := NewLogDirs(w, w.Manager, store, store, zerolog.Nop())
	describe := func(topics ...string) string {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Version = 5
		for _, topic := range topics {
			t := kmsg.NewDescribeLogDirsRequestTopic()
			t.Topic, t.Partitions = topic, []int32{0, 3}
			req.Topics = append(req.Topics, t)
		}
		resp, err := datatest.DecodeResponse(req, h.Describe(t.Context(), w.Request(req)))
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, dir := range resp.(*kmsg.DescribeLogDirsResponse).Dirs {
			var logs []string
			for _, topic := range dir.Topics {
				for _, p := range topic.Partitions {
					kind := ""
					if p.IsFuture {
						kind = " future"
					}
					logs = append(logs, fmt.Sprintf(" %s-%d%s %d bytes lag %d", topic.Topic, p.Partition, kind, p.Size, p.OffsetLag))
				}
			}
			slices.Sort(logs)
			out = append(out, fmt.Sprintf("%s %s%s", dir.Dir, protocol.Error(dir.ErrorCode), strings.Join(logs, "")))
		}
		return strings.Join(out, "; ")
	}
	size := len(datatest.PlainBatch(1))
	for _, tc := range []struct {
		topics []string
		want   string
	}{
		{nil, fmt.Sprintf("/one NONE old-3 %d bytes lag -1 t-0 %[1]d bytes lag 0; /two NONE t-0 future 0 bytes lag 1", size)},
		{[]string{"t", "none", "t"}, fmt.Sprintf("/one NONE t-0 %d bytes lag 0; /two NONE t-0 future 0 bytes lag 1", size)},
		{[]string{"none"}, "/one NONE; /two NONE"},
	} {
		if got := describe(tc.topics...); got != tc.want {
			t.Errorf("%v:\n%s, want\n%s", tc.topics, got, tc.want)
		}
	}

	alter := func(dir, topic string) protocol.Error {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		req.Version = 2
		d := kmsg.NewAlterReplicaLogDirsRequestDir()
		d.Dir = dir
		in := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
		in.Topic, in.Partitions = topic, []int32{0}
		d.Topics = append(d.Topics, in)
		req.Dirs = append(req.Dirs, d)
		resp, err := datatest.DecodeResponse(req, h.Alter(t.Context(), w.Request(req)))
		if err != nil {
			t.Fatal(err)
		}
		return protocol.Error(resp.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	for _, tc := range []struct {
		dir, topic string
		want       protocol.Error
	}{
		{"/two", "t", protocol.None},
		{"/two", "none", protocol.ErrUnknownTopicOrPartition},
		{"/two", "away", protocol.ErrReplicaNotAvailable},
		{"/three", "t", protocol.ErrLogDirNotFound},
		{"/three", "none", protocol.ErrLogDirNotFound},
	} {
		if got := alter(tc.dir, tc.topic); got != tc.want {
			t.Errorf("move %s to %s: %v, want %v", tc.topic, tc.dir, got, tc.want)
		}
	}
	if got, want := strings.Join(store.moves[:3], "; "), "t-0 here true to /two; none-0 here false to /two; away-0 here false to /two"; got != want {
		t.Errorf("moved %s, want %s", got, want)
	}

	store.dirs[1].Fail(fmt.Errorf("disk is gone"))
	if got := describe("none"); got != "/one NONE; /two KAFKA_STORAGE_ERROR" {
		t.Errorf("with a directory offline: %s", got)
	}
}

// Any replica describes its producers, but only the leader describes leader epochs.
func TestDescribeProducersAndEpochs(t *testing.T) {
	w := newDataWorld(t)
	id := w.Topic("t", 1, 1, 1, 2)
	w.call(produceRequest(9, acksOne, "t", datatest.BuiltBatch(3, batch.Options{Producer: &batch.Producer{ID: 7, Epoch: 1}})))
	producers := func(topic string) string {
		req := kmsg.NewPtrDescribeProducersRequest()
		in := kmsg.NewDescribeProducersRequestTopic()
		in.Topic, in.Partitions = topic, []int32{0}
		req.Topics = append(req.Topics, in)
		resp := w.call(req).(*kmsg.DescribeProducersResponse)
		p := resp.Topics[0].Partitions[0]
		out := protocol.Error(p.ErrorCode).Error()
		for _, a := range p.ActiveProducers {
			out += fmt.Sprintf(" id %d epoch %d sequence %d coordinator %d txn %d",
				a.ProducerID, a.ProducerEpoch, a.LastSequence, a.CoordinatorEpoch, a.CurrentTxnStartOffset)
		}
		return out
	}
	epochs := func(topic string, current, epoch int32) string {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.Version = 4
		in := kmsg.NewOffsetForLeaderEpochRequestTopic()
		in.Topic = topic
		p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		p.CurrentLeaderEpoch, p.LeaderEpoch = current, epoch
		in.Partitions = append(in.Partitions, p)
		req.Topics = append(req.Topics, in)
		out := w.call(req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
		return fmt.Sprintf("%s epoch %d end %d", protocol.Error(out.ErrorCode), out.LeaderEpoch, out.EndOffset)
	}
	check := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	check(producers("t"), protocol.None.Error()+" id 7 epoch 1 sequence 2 coordinator -1 txn -1")
	check(producers("none"), protocol.ErrUnknownTopicOrPartition.Error())
	check(producers("a b"), protocol.ErrInvalidTopicException.Error())
	check(epochs("t", -1, 0), "NONE epoch 0 end 3")
	check(epochs("t", 0, 0), "NONE epoch 0 end 3")
	check(epochs("t", 5, 0), "UNKNOWN_LEADER_EPOCH epoch -1 end -1")
	check(epochs("t", -1, 9), "NONE epoch -1 end -1")
	w.OnCatchUp = func(context.Context) error { return errors.New("no controller") }
	check(epochs("t", -1, 9), "UNKNOWN_LEADER_EPOCH epoch -1 end -1") // another broker may lead in that epoch
	check(epochs("t", 0, 0), "NONE epoch 0 end 3")
	check(epochs("none", -1, 0), "UNKNOWN_TOPIC_OR_PARTITION epoch -1 end -1")
	w.Lead(id, 2)
	check(epochs("t", -1, 0), "NOT_LEADER_FOR_PARTITION epoch -1 end -1")
	check(epochs("t", 0, 0), "FENCED_LEADER_EPOCH epoch -1 end -1")
	check(producers("t"), protocol.None.Error()+" id 7 epoch 1 sequence 2 coordinator -1 txn -1")
}
