package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// logFetchBytes is the size of one fetch from a controller.
const logFetchBytes = 4 << 20

// controllerPages reads the log from the active controller with Fetch and FetchSnapshot
// (KIP-595, KIP-630). Its replica ID is -1, so the quorum does not list it as an observer.
type controllerPages struct {
	conn        kmsg.Requestor
	epoch       int32
	checkpoints []snapshot.ID // of the last extent
}

func (c *controllerPages) extent(ctx context.Context) (extent inspect.Extent, end int64, _ error) {
	resp, err := describeQuorum().RequestWith(ctx, c.conn)
	if err != nil {
		return extent, 0, nodeError{err}
	}
	quorum, _, err := readQuorum(resp)
	if err == nil && quorum.HighWatermark < 0 {
		err = errors.New("the new active controller has not committed a record yet")
	}
	if err != nil {
		return extent, 0, nodeError{err}
	}
	c.epoch = quorum.Epoch
	extent, err = c.findCheckpoints(ctx)
	c.checkpoints = extent.Checkpoints
	return extent, quorum.HighWatermark, err
}

// findCheckpoints asks for the newest snapshot, and for the oldest if the log's start was deleted.
func (c *controllerPages) findCheckpoints(ctx context.Context) (inspect.Extent, error) {
	p, err := c.fetch(ctx, 0, 0, 1)
	if err != nil {
		return inspect.Extent{}, err
	}
	extent, newest := inspect.Extent{Start: p.LogStartOffset, NewestOnly: true}, offeredSnapshot(p)
	if newest.Offset > 0 {
		extent.Checkpoints = []snapshot.ID{newest}
	}
	if extent.Start == 0 {
		return extent, nil
	}
	p, err = c.fetch(ctx, 0, 0, 1, wire.OldestSnapshot)
	if err != nil || !wire.OldestSnapshot.In(&p.UnknownTags) {
		return extent, err
	}
	oldest := offeredSnapshot(p)
	// Fetch serves the log's first offset only if a snapshot ends there.
	extent = inspect.Extent{Start: min(p.LogStartOffset+1, oldest.Offset), Checkpoints: []snapshot.ID{oldest}}
	if newest.Offset > oldest.Offset {
		extent.Checkpoints = append(extent.Checkpoints, newest)
	}
	return extent, nil
}

func offeredSnapshot(p *kmsg.FetchResponseTopicPartition) snapshot.ID {
	return snapshot.ID{Offset: p.SnapshotID.EndOffset, Epoch: protocol.ControllerEpoch(p.SnapshotID.Epoch)}
}

func (c *controllerPages) batches(ctx context.Context, offset int64) ([]byte, error) {
	// Only committed records are used, so the check for divergence is not needed. Every
	// offset passes it with the current epoch, except the log start.
	lastEpoch := c.epoch
	if i := slices.IndexFunc(c.checkpoints, func(id snapshot.ID) bool { return id.Offset == offset }); i >= 0 {
		lastEpoch = int32(c.checkpoints[i].Epoch)
	}
	// A fetch at offset 0 would be sent to the snapshot.
	p, err := c.fetch(ctx, max(offset, 1), lastEpoch, logFetchBytes)
	if err != nil {
		return nil, err
	}
	if p.SnapshotID.EndOffset > 0 {
		return nil, logError(protocol.ErrOffsetOutOfRange, nil)
	}
	if first, _, err := batch.Next(p.RecordBatches); offset == 0 && err == nil && first.BaseOffset() == 1 {
		// Offset 0 holds the first LeaderChange, which changes no state. A no-op stands in for it.
		standIn := record.EncodeBatch([]record.Record{&record.NoOp{}}, feature.Latest, 0, protocol.ControllerEpoch(first.LeaderEpoch()), first.BaseTimestamp())
		return append(standIn, p.RecordBatches...), nil
	}
	return p.RecordBatches, nil
}

func (c *controllerPages) fetch(ctx context.Context, offset int64, lastEpoch, maxBytes int32, flags ...wire.Tag) (*kmsg.FetchResponseTopicPartition, error) {
	at := kmsg.NewFetchRequestTopicPartition()
	at.CurrentLeaderEpoch, at.FetchOffset, at.LastFetchedEpoch, at.PartitionMaxBytes = c.epoch, offset, lastEpoch, maxBytes
	for _, flag := range flags {
		flag.Set(&at.UnknownTags, nil)
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes = -1, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: protocol.MetadataTopic, TopicID: protocol.MetadataTopicID, Partitions: []kmsg.FetchRequestTopicPartition{at}}}
	resp, err := req.RequestWith(ctx, c.conn)
	switch {
	case err != nil:
		return nil, nodeError{err}
	case protocol.Error(resp.ErrorCode) == protocol.ErrClusterAuthorizationFailed:
		return nil, logError(protocol.ErrClusterAuthorizationFailed, new("a controller serves the metadata log only with ClusterAction on the cluster"))
	case resp.ErrorCode != 0:
		return nil, logError(protocol.Error(resp.ErrorCode), nil)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return nil, errors.New("the Fetch response does not have exactly one partition")
	}
	p := &resp.Topics[0].Partitions[0]
	return p, logError(protocol.Error(p.ErrorCode), nil)
}

func (c *controllerPages) checkpoint(ctx context.Context, id snapshot.ID) func() ([]byte, error) {
	at, size := kmsg.NewFetchSnapshotRequestTopicPartition(), int64(-1)
	at.CurrentLeaderEpoch, at.SnapshotID.EndOffset, at.SnapshotID.Epoch = c.epoch, id.Offset, int32(id.Epoch)
	return func() ([]byte, error) {
		if at.Position == size {
			return nil, nil
		}
		req := kmsg.NewPtrFetchSnapshotRequest()
		req.ReplicaID, req.MaxBytes = -1, logFetchBytes
		req.Topics = []kmsg.FetchSnapshotRequestTopic{{Topic: protocol.MetadataTopic, Partitions: []kmsg.FetchSnapshotRequestTopicPartition{at}}}
		resp, err := req.RequestWith(ctx, c.conn)
		switch {
		case err != nil:
			return nil, nodeError{err}
		case resp.ErrorCode != 0:
			return nil, logError(protocol.Error(resp.ErrorCode), nil)
		case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
			return nil, fmt.Errorf("the FetchSnapshot response at position %d does not have exactly one partition", at.Position)
		}
		p := &resp.Topics[0].Partitions[0]
		at.Position, size = at.Position+int64(len(p.Bytes)), p.Size
		return p.Bytes, logError(protocol.Error(p.ErrorCode), nil)
	}
}
