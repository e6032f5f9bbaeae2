package proof

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestOnlyTheCurrentLeaderEpochIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		codes := []protocol.Error{protocol.ErrInvalidUpdateVersion, protocol.ErrFencedLeaderEpoch, protocol.ErrNotController, protocol.None}
		requests := 0
		c := NewController(1, func() protocol.BrokerEpoch { return 7 }, func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			requests++
			asked := req.(*kmsg.AlterPartitionRequest).Topics[0]
			topic := kmsg.AlterPartitionResponseTopic{TopidID: asked.TopicID}
			for _, p := range asked.Partitions {
				if p.LeaderEpoch != 5 || p.PartitionEpoch != -1 {
					t.Errorf("asked for leader epoch %d and partition epoch %d, want 5 and -1", p.LeaderEpoch, p.PartitionEpoch)
				}
				if int(p.Partition) < len(codes) {
					topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(codes[p.Partition])})
				}
			}
			return &kmsg.AlterPartitionResponse{Topics: []kmsg.AlterPartitionResponseTopic{topic}}, nil
		})
		id := protocol.UUID{1}
		for l, want := range map[Leadership]protocol.Error{
			{id, 0, 5}: protocol.None,
			{id, 0, 4}: protocol.ErrRequestTimedOut,
			{id, 1, 5}: protocol.ErrNotLeaderForPartition,
			{id, 2, 5}: protocol.ErrRequestTimedOut,
			{id, 3, 5}: protocol.ErrRequestTimedOut,
			{id, 4, 5}: protocol.ErrRequestTimedOut, // missing from the response
		} {
			go func() {
				if got := protocol.CodeOf(c.Confirm(t.Context(), l)); got != want {
					t.Errorf("partition %d in epoch %d: got %v, want %v", l.Partition, l.Epoch, got, want)
				}
			}()
		}
		synctest.Wait()
		go func() { _ = c.Run(t.Context()) }()
		synctest.Wait()
		if requests != 1 {
			t.Errorf("sent %d requests, want 1", requests)
		}
	})
}
