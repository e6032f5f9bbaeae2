//go:build integration

package harness

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/requests"
)

// Commit commits an offset of a topic's first partition, without joining the group.
func (w *World) Commit(group, topic string, offset int64) {
	w.T.Helper()
	req := requests.OffsetCommit(group, topic, w.TopicID(topic), 0, offset)
	w.Await("an offset commit of "+group, func() bool {
		resp, err := req.RequestWith(w.Within(), w.Client)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
}

// Committed returns the stable offset of a group that commits for one partition, or -1.
// After a transaction, use CommittedFor.
func (w *World) Committed(group string) int64 {
	w.T.Helper()
	return w.stableOffset(group, nil)
}

// CommittedFor returns a group's stable offset for partition 0 of a topic, or -1. Unlike Committed,
// it also waits for the marker of the group's first transaction: as in Kafka, a request for all
// offsets omits a partition that has only a pending one.
func (w *World) CommittedFor(group, topic string) int64 {
	w.T.Helper()
	id := w.TopicID(topic)
	return w.stableOffset(group, []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, TopicID: id, Partitions: []int32{0}}})
}

func (w *World) stableOffset(group string, topics []kmsg.OffsetFetchRequestGroupTopic) int64 {
	w.T.Helper()
	req := &kmsg.OffsetFetchRequest{
		RequireStable: true,
		Groups:        []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1, Topics: topics}},
	}
	found := kmsg.OffsetFetchResponseGroupTopicPartition{}
	w.Await("the offset of "+group, func() bool {
		resp, err := req.RequestWith(w.Within(), w.Client)
		if err != nil || resp.Groups[0].ErrorCode != 0 {
			return false
		}
		found = kmsg.OffsetFetchResponseGroupTopicPartition{Offset: -1}
		for _, topic := range resp.Groups[0].Topics {
			found = topic.Partitions[0]
		}
		return found.ErrorCode == 0
	})
	return found.Offset
}
