//go:build integration

package operations

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

var nonDefault = []string{
	"log.dirs=$NODE/data/a,$NODE/data/b,$NODE/data/c", "metadata.log.dir=$NODE/data/meta", "cordoned.log.dirs=$NODE/data/c",
	"broker.rack=zone-a", "num.partitions=4", "default.replication.factor=2", "delete.topic.enable=false",
	"max.request.partition.size.limit=3", "message.max.bytes=400000", "log.message.timestamp.type=LogAppendTime", "compression.type=uncompressed",
	"log.segment.bytes=1048576", "log.retention.bytes=100000", "log.retention.check.interval.ms=100", "log.initial.task.delay.ms=0",
	"fetch.max.bytes=5000", "max.incremental.fetch.session.cache.slots=0", "socket.request.max.bytes=2000000",
	"offsets.topic.num.partitions=1", "offsets.topic.compression.codec=1", "offset.metadata.max.bytes=10",
	"group.min.session.timeout.ms=50000", "group.max.session.timeout.ms=60000", "group.max.size=1", "group.initial.rebalance.delay.ms=0",
}

func TestNonDefaultValues(t *testing.T) { checkNonDefaultValues(t, "") }

func TestKafkaAgreesOnNonDefaultValues(t *testing.T) {
	harness.Soak(t)
	checkNonDefaultValues(t, harness.Kafka)
}

func checkNonDefaultValues(t *testing.T, kind harness.Kind) {
	nodelog.Expect(t, "socket.request.max.bytes")
	n := harness.Configured(t, kind, nonDefault...)
	n.Format()
	n.Restart()
	t.Run("log directories", func(t *testing.T) { checkDirectories(connect(t, n)) })
	t.Run("topics", func(t *testing.T) { checkTopics(connect(t, n)) })
	t.Run("produce", func(t *testing.T) { checkProduce(connect(t, n)) })
	t.Run("fetch", func(t *testing.T) { checkFetch(connect(t, n)) })
	t.Run("groups", func(t *testing.T) { checkGroups(connect(t, n)) })
}

func connect(t *testing.T, n *harness.Node) *harness.World {
	return harness.NewWorld(t, &harness.Cluster{Nodes: []*harness.Node{n}}, kgo.ProducerBatchCompression(kgo.GzipCompression()))
}

func create(w *harness.World, topic string, replicas int16) protocol.Error {
	return protocol.Error(harness.Ask[*kmsg.CreateTopicsResponse](w, requests.CreateTopics(requests.Topic(topic, -1, replicas))).Topics[0].ErrorCode)
}

func produce(w *harness.World, topic string, size int) error {
	return w.Client.ProduceSync(w.Within(), &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr()
}

func checkDirectories(w *harness.World) {
	count := func(pattern string) int {
		names, err := filepath.Glob(w.Nodes[0].Data(pattern))
		check.Equal(w.T, pattern, err, nil)
		return len(names)
	}
	check.Equal(w.T, "create", create(w, "spread", 1), protocol.None)
	w.Await("num.partitions replicas", func() bool { return count("*/spread-*") == 4 })
	check.Equal(w.T, "log.dirs and cordoned.log.dirs", fmt.Sprint(count("a/spread-*"), count("b/spread-*"), count("c/spread-*")), "2 2 0")
	check.Equal(w.T, "metadata.log.dir", count("meta/__cluster_metadata-0"), 1)
}

func checkTopics(w *harness.World) {
	resp := harness.Ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest())
	check.Equal(w.T, "broker.rack", *resp.Brokers[0].Rack, "zone-a")
	check.Equal(w.T, "default.replication.factor", create(w, "t", -1), protocol.ErrInvalidReplicationFactor)
	check.Equal(w.T, "create", create(w, "t", 1), protocol.None)
	w.AwaitISR("t", 1)

	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	describe.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}
	check.Equal(w.T, "max.request.partition.size.limit", len(harness.AskAt[*kmsg.DescribeTopicPartitionsResponse](w, 1, describe).Topics[0].Partitions), 3)

	check.Equal(w.T, "delete.topic.enable", protocol.Error(harness.Ask[*kmsg.DeleteTopicsResponse](w, requests.DeleteTopics("t")).Topics[0].ErrorCode), protocol.ErrTopicDeletionDisabled)
}

func checkProduce(w *harness.World) {
	w.CreateOn("big", []int32{1})
	for range 4 { // the fourth starts a new segment
		check.Equal(w.T, "produce", produce(w, "big", 300_000), nil)
	}
	offsets := requests.ListOffsets("big", requests.Earliest, 0)
	w.Await("log.retention.bytes to delete the first segment", func() bool {
		return harness.Ask[*kmsg.ListOffsetsResponse](w, offsets).Topics[0].Partitions[0].Offset == 3
	})
	check.Equal(w.T, "message.max.bytes after decompression", errors.Is(produce(w, "big", 400_000), kerr.MessageTooLarge), true)

	conn, err := net.Dial("tcp", w.Nodes[0].Address)
	check.NoError(w.T, err)
	defer conn.Close()
	check.Equal(w.T, "send a length", errors.Join(conn.SetDeadline(time.Now().Add(w.Patience)), binary.Write(conn, binary.BigEndian, int32(2_000_001))), nil)
	_, err = conn.Read(make([]byte, 1))
	check.Equal(w.T, "socket.request.max.bytes", err, io.EOF)
}

// fetchLimits are a consumer's fetch.max.bytes, max.partition.fetch.bytes,
// fetch.min.bytes and fetch.max.wait.ms.
type fetchLimits struct{ total, partition, least, waitMs int32 }

// fetch returns the whole batches that one fetch of partition 0 gets.
func fetch(w *harness.World, topic string, offset int64, limits fetchLimits) (batches []batch.Batch) {
	id := harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest(topic)).Topics[0].TopicID
	req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = offset, limits.partition
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis, req.SessionEpoch = limits.total, limits.least, limits.waitMs, 0
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp := harness.AskAt[*kmsg.FetchResponse](w, 1, req)
	check.Equal(w.T, "session ID without cache slots", resp.SessionID, 0)
	check.Equal(w.T, "fetch error", resp.Topics[0].Partitions[0].ErrorCode, 0)
	for data := resp.Topics[0].Partitions[0].RecordBatches; ; {
		b, rest, err := batch.Next(data)
		if err != nil {
			return batches
		}
		batches, data = append(batches, b), rest
	}
}

func checkFetch(w *harness.World) {
	const much, hour = 1 << 20, 3_600_000 // a fetch that waits wrongly fails the test
	w.CreateOn("read", []int32{1})
	for range 8 { // batches of 1,070 bytes
		check.Equal(w.T, "produce", produce(w, "read", 1000), nil)
	}
	for _, test := range []struct {
		name   string
		limits fetchLimits
		want   int
	}{
		{"the broker's fetch.max.bytes", fetchLimits{much, much, 1, hour}, 4},
		{"the client's fetch.max.bytes", fetchLimits{3500, much, 1, hour}, 3},
		{"max.partition.fetch.bytes", fetchLimits{much, 2500, 1, hour}, 2},
		{"limits below one batch", fetchLimits{1, 1, 1, hour}, 1},
		{"fetch.min.bytes above the broker's maximum", fetchLimits{much, much, much, hour}, 4},
		{"fetch.min.bytes equal to the partition limit", fetchLimits{much, 2500, 2500, hour}, 2},
		{"fetch.max.wait.ms expires", fetchLimits{much, 2500, 4000, 50}, 2},
	} {
		w.T.Run(test.name, func(t *testing.T) {
			w := connect(t, w.Nodes[0])
			check.Equal(w.T, "batches", len(fetch(w, "read", 0, test.limits)), test.want)
		})
	}
	var producer sync.WaitGroup
	defer producer.Wait()
	producer.Go(func() {
		for range 3 {
			check.Equal(w.T, "produce", produce(w, "read", 1000), nil)
		}
	})
	batches := fetch(w, "read", 8, fetchLimits{much, much, 3000, hour})
	check.Equal(w.T, "fetch.min.bytes", len(batches), 3)
	for _, b := range batches {
		check.Equal(w.T, "compression.type", b.Codec(), batch.CodecNone)
		check.Equal(w.T, "log.message.timestamp.type", b.IsAppendTime(), true)
	}
}

func checkGroups(w *harness.World) {
	w.CreateOn("in", []int32{1})
	commit := func(size int) protocol.Error {
		req := requests.OffsetCommit("simple", "in", clustertest.TopicID(w, "in"), 0, 0)
		req.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", size))
		return protocol.Error(harness.Ask[*kmsg.OffsetCommitResponse](w, req).Topics[0].Partitions[0].ErrorCode)
	}
	w.Await("a commit", func() bool { return commit(10) == protocol.None })
	check.Equal(w.T, "offset.metadata.max.bytes", commit(11), protocol.ErrOffsetMetadataTooLarge)
	check.Equal(w.T, "offsets.topic.num.partitions", len(w.Partitions("__consumer_offsets")), 1)
	check.Equal(w.T, "offsets.topic.compression.codec", fetch(w, "__consumer_offsets", 0, fetchLimits{1, 1, 1, 60_000})[0].Codec(), batch.CodecGzip)

	join := func(instance string, sessionMs int32) protocol.Error {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.InstanceID, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = "g", &instance, sessionMs, 60_000
		req.ProtocolType, req.Protocols = "test", []kmsg.JoinGroupRequestProtocol{{Name: "p"}}
		return protocol.Error(harness.Ask[*kmsg.JoinGroupResponse](w, req).ErrorCode)
	}
	check.Equal(w.T, "group.min.session.timeout.ms", join("a", 49_999), protocol.ErrInvalidSessionTimeout)
	check.Equal(w.T, "group.max.session.timeout.ms", join("a", 60_001), protocol.ErrInvalidSessionTimeout)
	check.Equal(w.T, "join", join("a", 60_000), protocol.None)
	check.Equal(w.T, "group.max.size", join("b", 60_000), protocol.ErrGroupMaxSizeReached)
}
