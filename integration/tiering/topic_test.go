//go:build integration

package tiering

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	events         = "events"
	segmentRecords = 10
	asConsumer     = -1 // a replica ID
)

// tieredTopic is the topic events, with one partition, in a cluster with a bucket. Each
// batch of put fills a segment, and only the active segment stays local.
type tieredTopic struct {
	*harness.World
	bucket *remotetest.Bucket
	leader int32
	epoch  int32
	end    int64 // after the last put
	baseMs int64
}

func onKafka() bool { return os.Getenv("KLAMM_NODE") == string(harness.Kafka) }

func startTopic(t *testing.T, brokers int, replicas []int32, settings ...string) *tieredTopic {
	t.Helper()
	t.Parallel()
	w := &tieredTopic{bucket: remotetest.New(t), leader: replicas[0], baseMs: time.Now().Add(-time.Hour).UnixMilli()}
	store := w.bucket.Settings()
	if onKafka() {
		remotetest.NeedDirectory(t, "Kafka's test plugin has no other store")
		store = append(strings.Fields(check.Output(t, "", harness.KafkaTools(t), "tiering", w.bucket.Dir)),
			"remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0")
	}
	for _, internal := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		store = append(store, internal+".num.partitions=1", internal+".replication.factor=1")
	}
	common := grouptest.Settings("transaction.state.log.min.isr=1", "share.coordinator.state.topic.min.isr=1")
	w.World = harness.NewWorld(t, harness.StartLed(t, brokers, slices.Concat(store, common, settings)...), kgo.MetadataMinAge(20*time.Millisecond))
	w.Pause, w.Patience = 20*time.Millisecond, time.Minute
	topic := requests.TopicOn(events, [][]int32{replicas}, "remote.storage.enable=true", "local.retention.bytes=1", "internal.segment.bytes=2000")
	wantCode(t, "CreateTopics", harness.Ask[*kmsg.CreateTopicsResponse](w.World, requests.CreateTopics(topic)).Topics[0].ErrorCode, protocol.None)
	w.AwaitISR(events, replicas...)
	w.awaitOffset(requests.Latest, 0)
	return w
}

func wantCode(t *testing.T, what string, got int16, want protocol.Error) {
	t.Helper()
	if protocol.Error(got) != want {
		t.Errorf("%s: got %v, want %v", what, protocol.Error(got), want)
	}
}

func valueAt(offset int64) string { return fmt.Sprintf("%0100d", offset) }

// timeAt returns the timestamp of an offset, unless baseMs has changed since it was written.
func (w *tieredTopic) timeAt(offset int64) int64 { return w.baseMs + 10*offset }

// send sends a request to a broker in a given version, without retries.
func (w *tieredTopic) send(broker int32, version int16, req kmsg.Request) kmsg.Response {
	w.T.Helper()
	conn, err := rawconn.Dial(w.T, w.Node(broker).Address, w.Patience)
	check.NoError(w.T, err)
	defer conn.Close()
	req.SetVersion(version)
	check.NoError(w.T, conn.Send(req))
	resp, err := conn.Receive()
	check.NoError(w.T, err)
	return resp
}

// produce sends the batch that belongs at an offset. The producer may be nil.
func (w *tieredTopic) produce(base int64, producer *batch.Producer) kmsg.ProduceResponseTopicPartition {
	w.T.Helper()
	var records []batch.Record
	for offset := base; offset < base+segmentRecords; offset++ {
		records = append(records, batch.Record{Value: []byte(valueAt(offset)), Timestamp: w.timeAt(offset)})
	}
	req := requests.Produce(events, requests.NoID, 0, requests.Batch(batch.Options{Producer: producer}, records...))
	return w.send(w.leader, 11, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func (w *tieredTopic) put(segments int) {
	w.T.Helper()
	for range segments {
		w.putAs(nil)
	}
}

func (w *tieredTopic) putAs(producer *batch.Producer) {
	w.T.Helper()
	if p := w.produce(w.end, producer); p.ErrorCode != 0 || p.BaseOffset != w.end {
		w.T.Fatalf("produce at offset %d: got offset %d and %v", w.end, p.BaseOffset, protocol.Error(p.ErrorCode))
	}
	w.end += segmentRecords
}

// offload puts segments, and waits until the leader has only the last one.
func (w *tieredTopic) offload(segments int) {
	w.T.Helper()
	w.put(segments)
	w.awaitOffset(requests.EarliestLocal, w.end-segmentRecords)
}

func (w *tieredTopic) lookUp(timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	w.T.Helper()
	req := requests.ListOffsets(events, timestamp, 0)
	req.TimeoutMillis = requests.TimeoutMs
	return w.send(w.leader, 11, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
}

func (w *tieredTopic) awaitOffset(timestamp, want int64) {
	w.T.Helper()
	var p kmsg.ListOffsetsResponseTopicPartition
	if !check.Poll(w.T, w.Patience, w.Pause, func() bool { p = w.lookUp(timestamp); return p.ErrorCode == 0 && p.Offset == want }) {
		w.T.Fatalf("ListOffsets for %d: got offset %d and %v, want offset %d", timestamp, p.Offset, protocol.Error(p.ErrorCode), want)
	}
}

// awaitLocal waits until a broker's first segment file begins at an offset.
func (w *tieredTopic) awaitLocal(broker int32, base int64) {
	w.T.Helper()
	w.Await(fmt.Sprintf("the files of broker %d to begin at offset %d", broker, base), func() bool {
		files := w.Node(broker).Segments(events, 0)
		return len(files) > 0 && filepath.Base(files[0]) == fmt.Sprintf("%020d.log", base)
	})
}

// fetch waits for records or an error.
func (w *tieredTopic) fetch(broker, replica int32, offset int64) (p kmsg.FetchResponseTopicPartition) {
	w.T.Helper()
	req := requests.Fetch(events, requests.NoID, requests.From(0, offset))
	req.ReplicaID, req.MinBytes, req.MaxWaitMillis = replica, 1, 500
	w.Await(fmt.Sprint("records at offset ", offset), func() bool {
		p = w.send(broker, 12, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		return p.ErrorCode != 0 || len(p.RecordBatches) > 0
	})
	return p
}

// mustServe checks that a broker gives a consumer all records of put from an offset on.
func (w *tieredTopic) mustServe(broker int32, from int64) {
	w.T.Helper()
	for next := from; next < w.end; {
		p := w.fetch(broker, asConsumer, next)
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: next}, &p, kgo.DefaultDecompressor(), nil)
		if len(got.Records) == 0 {
			w.T.Fatalf("broker %d returned no records at offset %d: %v", broker, next, got.Err)
		}
		for _, r := range got.Records {
			if r.Offset != next || string(r.Value) != valueAt(next) {
				w.T.Fatalf("broker %d returned %s at offset %d, want offset %d", broker, r.Value, r.Offset, next)
			}
			next++
		}
	}
}

// moveTo reassigns the partition, and makes the first replica its leader.
func (w *tieredTopic) moveTo(replicas ...int32) {
	w.T.Helper()
	w.Move(events, replicas)
	w.AwaitISR(events, replicas...)
	w.Await("the preferred leader", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w.World, requests.ElectLeaders(requests.Preferred, events, 0))
		p := harness.AskAt[*kmsg.MetadataResponse](w.World, replicas[0], harness.MetadataRequest(events)).Topics[0].Partitions[0]
		w.leader, w.epoch = p.Leader, p.LeaderEpoch
		return p.Leader == replicas[0]
	})
	w.awaitOffset(requests.Latest, w.end)
}

// configure changes topic configs, and waits until the leader has the first.
func (w *tieredTopic) configure(configs ...string) {
	w.T.Helper()
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeTopic, events, configs...)
	key, value, _ := strings.Cut(configs[0], "=")
	w.Await("the leader to have "+configs[0], func() bool {
		req := requests.DescribeConfigs(kmsg.ConfigResourceTypeTopic, events, key)
		return *harness.AskAt[*kmsg.DescribeConfigsResponse](w.World, w.leader, req).Resources[0].Configs[0].Value == value
	})
}

// logDir returns the leader's log directory of the partition, and its size there.
func (w *tieredTopic) logDir() (dir string, size int64) {
	w.T.Helper()
	for _, d := range harness.AskAt[*kmsg.DescribeLogDirsResponse](w.World, w.leader, kmsg.NewPtrDescribeLogDirsRequest()).Dirs {
		for _, t := range d.Topics {
			if t.Topic == events && !t.Partitions[0].IsFuture {
				return d.Dir, t.Partitions[0].Size
			}
		}
	}
	return "", 0
}

// segmentKeys matches the segments that klamm has uploaded of a first partition.
const segmentKeys = "*/topics/*/0/*.log"
