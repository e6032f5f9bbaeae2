package repair

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

const (
	fetchBytes    = 1 << 20
	sourceTimeout = 30 * time.Second
	// settleInterval is the time between two reads of the local high watermark.
	settleInterval = 50 * time.Millisecond
	// latestTimestamp selects the log end offset in a ListOffsets request of a debugging replica.
	latestTimestamp = -1
)

// peerSource is a storage.Source that reads another replica as a debugging tool does. Followers
// serve that too, only committed records are returned, and it does not count as
// this replica's position.
type peerSource struct {
	local   Replica
	broker  protocol.NodeID
	request peer.RequestFunc
}

func (s peerSource) failed(err error) error { return fmt.Errorf("broker %d: %w", s.broker, err) }

// Fetch implements storage.Source.
func (s peerSource) Fetch(ctx context.Context, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.local.Partition, offset, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID, req.MaxBytes = protocol.DebuggingReplica, protocol.DebuggingReplica, fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.local.Topic, TopicID: s.local.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := s.request(ctx, s.broker, req)
	if err != nil {
		return nil, s.failed(err)
	}
	fetched := resp.(*kmsg.FetchResponse)
	if len(fetched.Topics) != 1 || len(fetched.Topics[0].Partitions) != 1 {
		return nil, s.failed(cmp.Or(protocol.Error(fetched.ErrorCode), protocol.ErrUnknownTopicOrPartition))
	}
	got := fetched.Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		return nil, s.failed(protocol.Error(got.ErrorCode))
	}
	return got.RecordBatches, nil
}

// Settle implements storage.Source. It waits for the peer's log end offset, because after a
// restart its high watermark can be below what it has compacted.
func (s peerSource) Settle(ctx context.Context) (coordinated bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	p := kmsg.ListOffsetsRequestTopicPartition{Partition: s.local.Partition, CurrentLeaderEpoch: -1, Timestamp: latestTimestamp}
	tombstone.Report{TopicID: s.local.TopicID}.AddTo(&p.UnknownTags)
	resp, err := s.request(ctx, s.broker, &kmsg.ListOffsetsRequest{
		ReplicaID: protocol.DebuggingReplica, TimeoutMillis: int32(sourceTimeout.Milliseconds()),
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: s.local.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}},
	})
	if err != nil {
		return false, s.failed(err)
	}
	topics := resp.(*kmsg.ListOffsetsResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return false, s.failed(protocol.ErrUnknownTopicOrPartition)
	}
	end := topics[0].Partitions[0]
	if end.ErrorCode != 0 {
		return false, s.failed(protocol.Error(end.ErrorCode))
	}
	for {
		if s.local.HighWatermark() >= end.Offset {
			_, coordinated = tombstone.ReportOf(&end.UnknownTags)
			return coordinated, nil
		}
		if !wait.Sleep(ctx, settleInterval) {
			return false, fmt.Errorf("wait for offset %d, up to which broker %d may have compacted: %w", end.Offset, s.broker, ctx.Err())
		}
	}
}
