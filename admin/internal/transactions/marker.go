package transactions

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	fetchBytes = 1 << 20
	// fetchWaitMs lets the broker download the records from remote storage.
	fetchWaitMs = 500
)

// wasCommitted reads the outcome of a completed transaction from one of its markers.
// before holds its partitions from when it was ongoing. A transaction that had written
// nothing by then counts as aborted.
func (c *Cluster) wasCommitted(ctx context.Context, t Transaction, before partitionStates) (committed bool, err error) {
	for _, tp := range t.topicPartitions() {
		if _, ok := before.find(tp, t.ProducerID); !ok {
			continue
		}
		err := c.retry(ctx, func() (err error) {
			committed, err = c.nextMarker(ctx, tp, before[tp].highWatermark, t.ProducerID)
			return err
		})
		return committed, err
	}
	return false, errors.Join(before.problems()...)
}

// nextMarker reports whether a producer's first marker from an offset on is a commit.
func (c *Cluster) nextMarker(ctx context.Context, tp protocol.TopicPartition, offset, producerID int64) (commit bool, err error) {
	for {
		records, err := c.fetch(ctx, tp, offset)
		if err != nil {
			return false, err
		}
		from := offset
		for b, rest, err := batch.Next(records); err == nil; b, rest, err = batch.Next(rest) {
			if b.IsControl() && b.ProducerID() == producerID {
				return isCommit(b)
			}
			offset = b.NextOffset()
		}
		if offset <= from {
			return false, fmt.Errorf("%s has no marker of producer %d before offset %d", tp, producerID, offset)
		}
	}
}

// isCommit reads a control record's key: a version and a type, two bytes each.
func isCommit(marker batch.Batch) (commit bool, err error) {
	const commitType = 1
	err = marker.Each(func(r batch.Record) error {
		if len(r.Key) < 4 {
			return refusef("the control record at offset %d has a key of %d bytes", marker.BaseOffset(), len(r.Key))
		}
		commit = binary.BigEndian.Uint16(r.Key[2:]) == commitType
		return nil
	})
	return commit, err
}

func (c *Cluster) fetch(ctx context.Context, tp protocol.TopicPartition, offset int64) ([]byte, error) {
	b, err := c.leader(tp)
	if err != nil {
		return nil, err
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, offset, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, fetchWaitMs
	req.MaxBytes, req.Topics = fetchBytes, []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := send[*kmsg.FetchResponse](ctx, b, wire.FetchByName{FetchRequest: req})
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("the Fetch response of broker %d lacks %s", b.id, tp)
	}
	fetched := resp.Topics[0].Partitions[0]
	if err := errorOf(fetched.ErrorCode); err != nil {
		return nil, fmt.Errorf("fetch %s from offset %d: %w", tp, offset, err)
	}
	return fetched.RecordBatches, nil
}
