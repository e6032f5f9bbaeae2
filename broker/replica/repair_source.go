package replica

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tombstone"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

const (
	repairFetchBytes = 1 << 20
	repairTimeout    = 30 * time.Second
)

// peerSource is a storage.Source that reads another replica as a debugging tool does. Followers
// serve that too, only committed records are returned, and it does not count as
// this replica's position.
type peerSource struct {
	partition *Partition
	broker    protocol.NodeID
	cfg       HealingConfig
}

func (s peerSource) failed(err error) error { return fmt.Errorf("broker %d: %w", s.broker, err) }

// Fetch implements storage.Source.
func (s peerSource) Fetch(ctx context.Context, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.partition.tp.Partition, offset, repairFetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID, req.MaxBytes = protocol.DebuggingReplica, protocol.DebuggingReplica, repairFetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.partition.tp.Topic, TopicID: s.partition.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := s.cfg.Request(ctx, s.broker, req)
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
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	p := kmsg.ListOffsetsRequestTopicPartition{Partition: s.partition.tp.Partition, CurrentLeaderEpoch: -1, Timestamp: LatestTimestamp}
	tombstone.Report{TopicID: s.partition.topicID}.AddTo(&p.UnknownTags)
	resp, err := s.cfg.Request(ctx, s.broker, &kmsg.ListOffsetsRequest{
		ReplicaID: protocol.DebuggingReplica, TimeoutMillis: int32(repairTimeout.Milliseconds()),
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: s.partition.tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}},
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
		if committed, _ := s.partition.HighWatermark(); committed >= end.Offset {
			_, coordinated = tombstone.ReportOf(&end.UnknownTags)
			return coordinated, nil
		}
		if !wait.Sleep(ctx, proposalRetry) {
			return false, fmt.Errorf("wait for offset %d, up to which broker %d may have compacted: %w", end.Offset, s.broker, ctx.Err())
		}
	}
}
