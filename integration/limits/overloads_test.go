//go:build integration

package limits

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// overloads are what one client does to a small node. Connections that one leaves open
// stay open while the second client is served.
var overloads = []struct {
	name string
	run  func(s *smallNode)
}{
	{"idle connections", func(s *smallNode) {
		for range 1100 {
			s.dial()
		}
	}},
	{"repeated DescribeConfigs", func(s *smallNode) {
		broker := []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}
		s.exchange(&kmsg.DescribeConfigsRequest{Version: 3, IncludeSynonyms: true, Resources: slices.Repeat(broker, 20_000)})
	}},
	{"long group ID", func(s *smallNode) {
		s.mustClose(requests.WithTooLongString(commitOf(8, requests.TooLong, 1)))
		resp := mustServe[*kmsg.OffsetCommitResponse](s, commitOf(7, strings.Repeat("g", 30_000), 10_000))
		if code := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); code != protocol.ErrInvalidCommitOffsetSize {
			s.T.Errorf("commit of 300 MB: %v", code)
		}
	}},
	{"many groups and partitions in a request", func(s *smallNode) {
		s.mustClose(&kmsg.DescribeGroupsRequest{Groups: slices.Repeat([]string{"group"}, 1_000_000)})
		offsets := func(n int) kmsg.Request {
			return &kmsg.OffsetFetchRequest{Version: 5, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "wide", Partitions: make([]int32, n)}}}
		}
		s.mustClose(offsets(2_000_000))
		concurrently(8, func() { s.exchange(offsets(130_000)) })
	}},
	{"growing fetch session", func(s *smallNode) {
		s.mustClose(fetchOf("unknown", 100_000))
		resp := &kmsg.FetchResponse{}
		for epoch := int32(0); epoch < 20 && resp.ErrorCode == 0; epoch++ {
			req := fetchOf(fmt.Sprint("unknown-", epoch), 40_000)
			req.SessionID, req.SessionEpoch = resp.SessionID, epoch
			resp = mustServe[*kmsg.FetchResponse](s, req)
		}
		if code := protocol.Error(resp.ErrorCode); code != protocol.ErrFetchSessionIDNotFound {
			s.T.Errorf("session of 800,000 partitions: %v", code)
		}
	}},
	{"many fetch sessions", func(s *smallNode) {
		s.untilRefused(300, func(int) bool { return mustServe[*kmsg.FetchResponse](s, fetchOf("unknown", 10_000)).SessionID == 0 })
	}},
	{"many groups", func(s *smallNode) {
		s.untilRefused(1000, func(i int) bool {
			resp := mustServe[*kmsg.OffsetCommitResponse](s, commitOf(7, fmt.Sprint("group-", i), widePartitions))
			return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode) == protocol.ErrCoordinatorNotAvailable
		})
	}},
	{"many producer IDs", func(s *smallNode) {
		s.CreateOn("producers", slices.Repeat([][]int32{{1}}, 100)...)
		s.untilRefused(32_000, func(i int) bool {
			records := batchOf(batch.Options{Producer: &batch.Producer{ID: 1e6 + int64(i)}}, 1)
			return s.produceCode(produceOf("producers", 100, records)) != protocol.None
		})
	}},
	{"unread responses", func(s *smallNode) {
		s.mustClose(fetchOf("unknown", 200_000))
		conn, requests := s.dial(), bytes.Repeat(frame(fetchOf("unknown", 55_000)), 8)
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second)) // the node stops reading
		_, _ = conn.Write(requests)
		mustServe[*kmsg.FetchResponse](s, fetchOf("wide", 3000))
	}},
	{"stalled large requests", func(s *smallNode) {
		for _, size := range []uint32{90 << 20, 60 << 20, 60 << 20, 60 << 20} {
			_, _ = s.dial().Write(append(binary.BigEndian.AppendUint32(nil, size), make([]byte, 1100<<10)...))
		}
		if code := s.produceCode(produceOf("producers", 10, batchOf(batch.Options{}, 700<<10))); code != protocol.None {
			s.T.Errorf("produce of 7 MB: %v", code)
		}
	}},
	{"large requests", func(s *smallNode) {
		s.mustClose(produceOf("second", 1, batchOf(batch.Options{}, 80<<20)))
		req := produceOf("second", 1, batchOf(batch.Options{}, 60<<20))
		concurrently(12, func() {
			if resp, ok := s.exchange(req).(*kmsg.ProduceResponse); ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				s.T.Error("a batch of 60 MiB was accepted")
			}
		})
	}},
	{"decompression bombs", func(s *smallNode) {
		req := produceOf("second", 1, s.headerBomb())
		concurrently(4, func() {
			if resp, ok := s.exchange(req).(*kmsg.ProduceResponse); !ok || resp.Topics[0].Partitions[0].ErrorCode == 0 {
				s.T.Errorf("a batch of 3,000 MiB got %+v", resp)
			}
		})
	}},
	{"recompression", func(s *smallNode) {
		harness.Ask[*kmsg.CreateTopicsResponse](s.World, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "snappy", NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "compression.type", Value: new("snappy")}},
		}}})
		if code := s.produceCode(produceOf("snappy", 1, batchOf(batch.Options{Codec: batch.CodecZstd}, 250<<20))); code != protocol.ErrMessageTooLarge {
			s.T.Errorf("250 MiB in zstd: %v", code)
		}
	}},
}

func concurrently(n int, do func()) {
	var all sync.WaitGroup
	for range n {
		all.Go(do)
	}
	all.Wait()
}

func (s *smallNode) untilRefused(attempts int, refused func(i int) bool) {
	s.T.Helper()
	for i := range attempts {
		if refused(i) {
			if i == 0 {
				s.T.Error("the first attempt was refused")
			}
			return
		}
	}
	s.T.Errorf("none of %d attempts was refused", attempts)
}

func fetchOf(topic string, partitions int32) *kmsg.FetchRequest {
	wanted := kmsg.FetchRequestTopic{Topic: topic}
	for p := range partitions {
		wanted.Partitions = append(wanted.Partitions, kmsg.FetchRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20})
	}
	return &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 50 << 20, Topics: []kmsg.FetchRequestTopic{wanted}}
}

func commitOf(version int16, group string, entries int32) *kmsg.OffsetCommitRequest {
	topic := kmsg.OffsetCommitRequestTopic{Topic: "wide"}
	for i := range entries {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i % widePartitions})
	}
	return &kmsg.OffsetCommitRequest{Version: version, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
}

func produceOf(name string, partitions int32, records []byte) *kmsg.ProduceRequest {
	topic := kmsg.ProduceRequestTopic{Topic: name}
	for p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: records})
	}
	return &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
}

func (s *smallNode) produceCode(req *kmsg.ProduceRequest) protocol.Error {
	s.T.Helper()
	return protocol.Error(mustServe[*kmsg.ProduceResponse](s, req).Topics[0].Partitions[0].ErrorCode)
}

func batchOf(options batch.Options, size int) batch.Batch {
	return requests.Batch(options, batch.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, size)})
}

// headerBomb builds a zstd batch of 3,000 records, each with 1 MiB of empty headers.
func (s *smallNode) headerBomb() batch.Batch {
	s.T.Helper()
	const records, headerBytes = 3000, 1 << 20
	encoder, err := zstd.NewWriter(nil)
	check.NoError(s.T, err)
	defer encoder.Close()
	headers := encoder.EncodeAll(make([]byte, headerBytes), nil)
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, Attributes: int16(batch.CodecZstd), NumRecords: records, LastOffsetDelta: records - 1,
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i := range int64(records) {
		var head []byte
		for _, field := range []int64{0, 0, i, -1, -1, headerBytes / 2} { // attributes to header count
			head = binary.AppendVarint(head, field)
		}
		head = append(binary.AppendVarint(nil, int64(len(head)+headerBytes)), head...)
		b.Records = append(encoder.EncodeAll(head, b.Records), headers...)
	}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	encoded := batch.Batch(b.AppendTo(nil))
	encoded.SetCRC()
	return encoded
}
