//go:build integration

package grouptest

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
)

// AcknowledgeType is what a share consumer does with a record.
type AcknowledgeType int8

// The acknowledge types of KIP-932.
const (
	Accept AcknowledgeType = 1 + iota
	Release
	Reject
)

func (m *Member) shareHeartbeat() error {
	m.w.T.Helper()
	resp, err := Ask(m.w, m.Group, &kmsg.ShareGroupHeartbeatRequest{
		GroupID: m.Group, MemberID: m.ID, MemberEpoch: m.Epoch, RackID: nullable(m.Rack), SubscribedTopicNames: m.Topics,
	}, func(r *kmsg.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil {
		return fmt.Errorf("%w: %s", err, text(resp.ErrorMessage))
	}
	m.accept(resp.MemberEpoch, resp.HeartbeatIntervalMillis)
	if resp.Assignment != nil {
		m.Assigned = Assignment{}
		for _, t := range resp.Assignment.TopicPartitions {
			m.assign(t.TopicID, t.Partitions)
		}
	}
	return nil
}

// Acquire waits for records of a topic's first partition, and returns their delivery
// counts by offset. It opens a share session at the partition's leader if necessary.
func (m *Member) Acquire(topic string) map[int64]int16 {
	m.w.T.Helper()
	tiertest.BeforeRead(m.w.T, m.w.Client, topic)
	req := &kmsg.ShareFetchRequest{
		GroupID: &m.Group, MemberID: &m.ID, MaxWaitMillis: 200, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.w.TopicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}
	counts := make(map[int64]int16)
	m.w.Await(fmt.Sprintf("%s to acquire records of %s", m.ID, topic), func() bool {
		req.ShareSessionEpoch = m.sessionEpoch
		got, err := m.w.Client.Broker(int(m.w.Leader(topic))).Request(m.w.Within(), req)
		if err != nil || got.(*kmsg.ShareFetchResponse).ErrorCode != 0 {
			m.sessionEpoch = 0
			return false
		}
		m.sessionEpoch++
		resp := got.(*kmsg.ShareFetchResponse)
		m.LockDuration = time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond
		for _, t := range resp.Topics {
			for _, acquired := range t.Partitions[0].AcquiredRecords {
				for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
					counts[offset] = acquired.DeliveryCount
				}
			}
		}
		return len(counts) > 0
	})
	return counts
}

// Acknowledge is TryAcknowledge that must succeed.
func (m *Member) Acknowledge(topic string, first int64, types ...AcknowledgeType) {
	m.w.T.Helper()
	must(m.w, fmt.Sprintf("acknowledge %s from offset %d", topic, first), m.TryAcknowledge(topic, first, types...))
}

// TryAcknowledge acknowledges acquired records of a topic's first partition, one type for
// each offset from first on.
func (m *Member) TryAcknowledge(topic string, first int64, types ...AcknowledgeType) error {
	m.w.T.Helper()
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: first, LastOffset: first + int64(len(types)) - 1}
	for _, t := range types {
		batch.AcknowledgeTypes = append(batch.AcknowledgeTypes, int8(t))
	}
	resp := harness.AskAt[*kmsg.ShareAcknowledgeResponse](m.w, m.w.Leader(topic), &kmsg.ShareAcknowledgeRequest{
		GroupID: &m.Group, MemberID: &m.ID, ShareSessionEpoch: m.sessionEpoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.w.TopicID(topic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch},
		}}}},
	})
	m.sessionEpoch++
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		code = cmp.Or(code, t.Partitions[0].ErrorCode)
	}
	if code != 0 {
		return protocol.Error(code)
	}
	return nil
}
