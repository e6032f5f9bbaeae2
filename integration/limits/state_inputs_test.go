//go:build integration

package limits

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// stateStep adds the i-th unit of load, and returns the first error.
type stateStep func(c connection, i int) protocol.Error

// stateInputs are the ways in which clients make a node hold memory.
var stateInputs = []struct {
	name string
	// usual and flood count steps.
	usual, flood int64
	connections  int
	// refusal is the only error that steps may get, and some must. Without one the node makes room.
	refusal protocol.Error
	// reported is the limit that health names in the end.
	reported string
	prepare  func(s *smallNode) stateStep
}{
	{"short-lived transactional IDs", 2000, 32_000, 8, protocol.None, "", func(*smallNode) stateStep {
		return func(c connection, i int) protocol.Error {
			return protocol.Error(c.initID(fmt.Sprintf("%02000d", i)).ErrorCode)
		}
	}},
	{"open transactions", 100, 2000, 4, protocol.ErrCoordinatorNotAvailable, "transactions", func(s *smallNode) stateStep {
		topic, partitions := strings.Repeat("t", 249), make([]int32, 100)
		s.CreateOn(topic, slices.Repeat([][]int32{{1}}, len(partitions))...)
		for p := range partitions {
			partitions[p] = int32(p)
		}
		return func(c connection, i int) protocol.Error {
			id := fmt.Sprint("open-", i)
			producer := c.initID(id)
			if producer.ErrorCode != 0 {
				return protocol.Error(producer.ErrorCode)
			}
			return c.begin(id, producer, topic, partitions...)
		}
	}},
	{"short-lived groups", 1000, 20_000, 4, protocol.None, "", func(*smallNode) stateStep {
		return func(c connection, i int) protocol.Error {
			group := fmt.Sprintf("%04000d", i)
			return cmp.Or(c.heartbeat(group, "", 0), c.heartbeat(group, "", -1))
		}
	}},
	{"groups with offsets", 400, 6000, 4, protocol.ErrCoordinatorNotAvailable, "groups", func(s *smallNode) stateStep {
		s.CreateOn("wide", slices.Repeat([][]int32{{1}}, 100)...)
		return func(c connection, i int) protocol.Error { return c.commit(commitOf(7, fmt.Sprint("group-", i), 100)) }
	}},
	{"producers", 200, 6500, 1, protocol.ErrThrottlingQuotaExceeded, "producer states", func(s *smallNode) stateStep {
		s.CreateOn("wide", slices.Repeat([][]int32{{1}}, 100)...)
		return func(c connection, i int) protocol.Error {
			return c.produce(produceOf("wide", 100, batchOf(batch.Options{Producer: &batch.Producer{ID: 1e6 + int64(i)}}, 1)))
		}
	}},
	{"patterns with Unicode classes", 40, 1000, 40, protocol.ErrInvalidRegularExpression, "", func(*smallNode) stateStep {
		return func(c connection, i int) protocol.Error {
			return c.heartbeat(fmt.Sprint("group-", i), strings.Repeat(`\pL`, 10_000), 0)
		}
	}},
	{"long patterns", 40, 600, 200, protocol.ErrCoordinatorLoadInProgress, "", func(*smallNode) stateStep {
		return func(c connection, i int) protocol.Error {
			return c.heartbeat(fmt.Sprint("group-", i), strings.Repeat(`\pL`, 100)+strings.Repeat(".", 30_000), 0)
		}
	}},
	{"share partitions", 3, 60, 1, protocol.ErrReplicaNotAvailable, "share partitions", func(s *smallNode) stateStep {
		s.CreateOn("wide", slices.Repeat([][]int32{{1}}, 1000)...)
		var fetches []*kmsg.ShareFetchRequest
		for i := range 60 {
			fetches = append(fetches, s.joinShare(fmt.Sprint("group-", i), "wide", 1000))
		}
		return func(c connection, i int) protocol.Error {
			fetches[i-1].MaxWaitMillis = 200
			code, _ := c.shareFetch(fetches[i-1])
			return code
		}
	}},
	{"fragmented locks", 1, 48, 1, protocol.ErrCoordinatorNotAvailable, "share partitions", func(s *smallNode) stateStep {
		const records = 60_000
		s.CreateOn("batch", []int32{1})
		builder := batch.NewBuilder(batch.Options{})
		renewal := kmsg.ShareAcknowledgeRequestTopicPartition{}
		for offset := range int64(records) {
			if builder.Append(batch.Record{Timestamp: time.Now().UnixMilli()}); offset%2 == 0 {
				renewal.AcknowledgementBatches = append(renewal.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{4},
				})
			}
		}
		b, err := builder.Build()
		if code := s.produceCode(produceOf("batch", 1, b)); err != nil || code != protocol.None {
			s.T.Fatal(err, code)
		}
		var fetches []*kmsg.ShareFetchRequest
		for i := range 48 {
			fetches = append(fetches, s.joinShare(fmt.Sprint("group-", i), "batch", 1))
		}
		return func(c connection, i int) protocol.Error {
			fetch := fetches[i-1]
			fetched, _ := c.shareFetch(fetch)
			resp, ok := ask[*kmsg.ShareAcknowledgeResponse](c, &kmsg.ShareAcknowledgeRequest{
				Version: 2, GroupID: fetch.GroupID, MemberID: fetch.MemberID, ShareSessionEpoch: 1, IsRenewAck: true,
				Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: fetch.Topics[0].TopicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{renewal}}},
			})
			if code := cmp.Or(fetched, protocol.Error(resp.ErrorCode)); !ok || code != protocol.None {
				return code
			}
			return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
		}
	}},
}
