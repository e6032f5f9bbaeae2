package api

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// fetchSnapshot serves a checkpoint file in chunks (KIP-630), so the follower's copy is identical.
// It keeps no state between chunks. If the checkpoint is removed meanwhile, the follower gets
// SNAPSHOT_NOT_FOUND and starts over with another.
//
// Kafka 4.4 intends to return the same error codes, but fails on the missing bytes of such a
// response, and returns UNKNOWN_SERVER_ERROR for the whole request. Kafka's followers and klamm's
// accept both.
func (h *handlers) fetchSnapshot(c call) completion {
	req := c.body.(*kmsg.FetchSnapshotRequest)
	return func(context.Context) (kmsg.Response, error) { return h.snapshotChunk(req), nil }
}

func (h *handlers) snapshotChunk(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	resp := kmsg.NewPtrFetchSnapshotResponse()
	if req.ClusterID != nil && *req.ClusterID != h.Metadata.ClusterID {
		resp.ErrorCode = int16(protocol.ErrInconsistentClusterID)
		return resp
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
		resp.ErrorCode = int16(protocol.ErrInvalidRequest)
		return resp
	}
	leadership, _ := h.Metadata.Leadership()
	wanted := &req.Topics[0].Partitions[0]
	p := kmsg.NewFetchSnapshotResponseTopicPartition()
	p.Partition = wanted.Partition
	switch code := leaderOnly(leadership, wanted.CurrentLeaderEpoch); {
	case req.Topics[0].Topic != protocol.MetadataTopic || wanted.Partition != 0:
		p.ErrorCode = int16(protocol.ErrUnknownTopicOrPartition)
	case code != protocol.None:
		p.ErrorCode = int16(code)
	default:
		err := h.Metadata.readSnapshot(wanted, min(req.MaxBytes, maxFetchBytes), &p)
		p.ErrorCode = h.code(err, kmsg.FetchSnapshot)
	}
	h.addSnapshotLeader(leadership, resp, &p)
	topic := kmsg.NewFetchSnapshotResponseTopic()
	topic.Topic = req.Topics[0].Topic
	topic.Partitions = append(topic.Partitions, p)
	resp.Topics = append(resp.Topics, topic)
	return resp
}

func (h *handlers) addSnapshotLeader(l raftlog.Leadership, resp *kmsg.FetchSnapshotResponse, p *kmsg.FetchSnapshotResponseTopicPartition) {
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(l.Leader), int32(l.Epoch)
	if host, port, ok := h.Metadata.Endpoint(l.Leader); ok {
		e := kmsg.NewFetchSnapshotResponseNodeEndpoint()
		e.NodeID, e.Host, e.Port = int32(l.Leader), host, port
		resp.NodeEndpoints = append(resp.NodeEndpoints, e)
	}
}

// readSnapshot reads a chunk of a checkpoint into p.
func (m *MetadataLog) readSnapshot(
	wanted *kmsg.FetchSnapshotRequestTopicPartition, maxBytes int32, p *kmsg.FetchSnapshotResponseTopicPartition,
) error {
	id := snapshot.ID{Offset: wanted.SnapshotID.EndOffset, Epoch: protocol.ControllerEpoch(wanted.SnapshotID.Epoch)}
	if id.Offset <= 0 || id.Epoch < 0 { // 0-0 is not a snapshot: the first leader appends its records to the log
		return protocol.ErrSnapshotNotFound
	}
	f, err := m.FS.Open(filepath.Join(m.Dir, id.FileName()))
	if errors.Is(err, fs.ErrNotExist) {
		return protocol.ErrSnapshotNotFound
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if wanted.Position < 0 || wanted.Position >= size {
		return protocol.ErrPositionOutOfRange
	}
	piece := make([]byte, min(int64(max(maxBytes, 0)), size-wanted.Position))
	if n, err := f.ReadAt(piece, wanted.Position); n < len(piece) {
		return errors.Join(err, io.ErrUnexpectedEOF)
	}
	p.SnapshotID.EndOffset, p.SnapshotID.Epoch = id.Offset, int32(id.Epoch)
	p.Size, p.Position, p.Bytes = size, wanted.Position, piece
	return nil
}
