package lag

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// leader is a broker that leads partitions.
type leader interface {
	// read returns one result for each partition, from the read that its nextRead describes.
	read(ctx context.Context, partitions []*partition, readCommitted bool) ([]readResult, error)
}

type readResult struct {
	err error
	// start is the log start offset. It is set if err is nil or OFFSET_OUT_OF_RANGE.
	start int64
	// stable is the last stable offset, and end the high watermark.
	stable, end int64
	records     []byte
	aborted     []storage.AbortedTransaction
}

// localLeader finds the replicas of this broker.
type localLeader func(topicID protocol.UUID, partition int32) (*replica.Partition, bool)

func (find localLeader) read(_ context.Context, partitions []*partition, readCommitted bool) ([]readResult, error) {
	results, remaining := make([]readResult, len(partitions)), maxResponseBytes
	for i, p := range partitions {
		local, ok := find(p.topicID, p.tp.Partition)
		if !ok {
			results[i].err = protocol.ErrNotLeaderForPartition
			continue
		}
		offset, size := p.nextRead()
		fetched, err := local.Fetch(replica.FetchRequest{
			Offset: offset, MaxBytes: max(min(size, remaining), 0), MinOneBatch: i == 0 && size > 0, ReadCommitted: readCommitted,
			Replica: protocol.DebuggingReplica, ReplicaEpoch: -1, LogStartOffset: -1, CurrentLeaderEpoch: p.leaderEpoch, LastFetchedEpoch: -1,
		})
		r := readResult{
			err: err, start: local.LogStartOffset(), stable: fetched.LastStableOffset, end: fetched.HighWatermark,
			aborted: fetched.AbortedTransactions(),
		}
		if fetched.Records != nil {
			r.records, r.err = fetched.Records.Bytes()
			fetched.Records.Release()
		}
		results[i], remaining = r, remaining-len(r.records)
	}
	return results, nil
}

// remoteLeader is another broker.
type remoteLeader struct{ link peer.Link }

func (l *remoteLeader) read(ctx context.Context, partitions []*partition, readCommitted bool) ([]readResult, error) {
	resp, err := peer.Request[*kmsg.FetchResponse](ctx, &l.link, fetchRequest(partitions, readCommitted))
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode != 0 {
		return nil, fmt.Errorf("fetch from broker %d: %w", l.link.Broker, protocol.Error(resp.ErrorCode))
	}
	results := make([]readResult, len(partitions))
	outOfRange := make(map[protocol.TopicPartition]*readResult)
	for i, p := range partitions {
		if results[i] = resultOf(resp, p); errors.Is(results[i].err, protocol.ErrOffsetOutOfRange) {
			outOfRange[p.tp] = &results[i]
		}
	}
	if len(outOfRange) == 0 {
		return results, nil
	}
	for i := range results { // a serial connection reads the next response into the same buffer
		results[i].records = bytes.Clone(results[i].records)
	}
	return results, l.findStarts(ctx, outOfRange)
}

// fetchRequest keeps the order of the partitions, in which the leader fills the response.
func fetchRequest(partitions []*partition, readCommitted bool) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID, req.MaxBytes = protocol.DebuggingReplica, protocol.DebuggingReplica, maxResponseBytes
	if readCommitted {
		req.IsolationLevel = 1
	}
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != p.topicID {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.tp.Topic, TopicID: p.topicID})
		}
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition, wanted.CurrentLeaderEpoch = p.tp.Partition, int32(p.leaderEpoch)
		offset, size := p.nextRead()
		wanted.FetchOffset, wanted.PartitionMaxBytes = offset, int32(size)
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, wanted)
	}
	return req
}

func resultOf(resp *kmsg.FetchResponse, p *partition) readResult {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			if got.Partition != p.tp.Partition || (t.TopicID != p.topicID && t.Topic != p.tp.Topic) {
				continue
			}
			if got.ErrorCode != 0 {
				return readResult{err: protocol.Error(got.ErrorCode), stable: got.LastStableOffset, end: got.HighWatermark}
			}
			r := readResult{start: got.LogStartOffset, stable: got.LastStableOffset, end: got.HighWatermark, records: got.RecordBatches}
			for _, a := range got.AbortedTransactions {
				r.aborted = append(r.aborted, storage.AbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
			}
			return r
		}
	}
	return readResult{err: errors.New("the response lacks the partition")}
}

// findStarts sets the log start offsets, which a Fetch response with an error lacks.
func (l *remoteLeader) findStarts(ctx context.Context, results map[protocol.TopicPartition]*readResult) error {
	byTopic := make(map[string][]kmsg.ListOffsetsRequestTopicPartition)
	for tp := range results {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], kmsg.ListOffsetsRequestTopicPartition{
			Partition: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: replica.EarliestTimestamp,
		})
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = protocol.DebuggingReplica
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := peer.Request[*kmsg.ListOffsetsResponse](ctx, &l.link, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if r := results[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; r != nil && p.ErrorCode == 0 {
				r.start = p.Offset
			}
		}
	}
	return nil
}
