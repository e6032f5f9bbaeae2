package follower

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

// fetchSnapshot fetches a checkpoint and replaces the log and the image with it. It never resumes a
// partial download, because the leader may have another checkpoint by now, and the downloaded part
// may be the damaged one.
func (f *Follower) fetchSnapshot(ctx context.Context, epoch protocol.ControllerEpoch, id snapshot.ID) error {
	if f.cfg.History != nil {
		if err := f.cfg.History.CheckSnapshot(id); err != nil {
			return err
		}
	}
	f.log.Info().Str("checkpoint", id.FileName()).Msg("fetching a snapshot of the metadata")
	w, err := snapshot.Create(f.cfg.FS, f.cfg.Dir, id)
	if err != nil {
		return err
	}
	for done := false; !done; {
		if done, err = f.fetchChunk(ctx, epoch, id, w); err != nil {
			return errors.Join(err, w.Cancel())
		}
	}
	if err := w.Close(); err != nil {
		f.log.Error().Err(err).Msg("the snapshot from the leader is invalid; fetching it again")
		f.lost()
		return tryAgain("snapshot %s: %w", id.FileName(), err)
	}
	if err := f.cfg.Replica.Install(id); err != nil {
		return err
	}
	return snapshot.Reap(f.cfg.FS, f.cfg.Dir)
}

// fetchChunk fetches the next chunk and reports whether it was the last.
func (f *Follower) fetchChunk(ctx context.Context, epoch protocol.ControllerEpoch, id snapshot.ID, w *snapshot.Writer) (bool, error) {
	response, err := f.send(ctx, f.chunkRequest(epoch, id, w.Size()), f.cfg.RequestTimeout)
	if err != nil {
		f.lost()
		return false, tryAgain("fetch snapshot %s at %d: %w", id.FileName(), w.Size(), err)
	}
	resp, ok := response.(*kmsg.FetchSnapshotResponse)
	if !ok || resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		f.lost()
		return false, tryAgain("fetch snapshot %s at %d: unexpected response %T with %w", id.FileName(), w.Size(), response, topError(resp))
	}
	p := &resp.Topics[0].Partitions[0]
	code := protocol.Error(p.ErrorCode)
	if code == protocol.ErrSnapshotNotFound || code == protocol.ErrPositionOutOfRange {
		// The leader has a newer snapshot, which the next fetch will name.
		return false, tryAgain("fetch snapshot %s at %d: %w", id.FileName(), w.Size(), code)
	}
	endpoints := make(map[protocol.NodeID]string)
	for _, e := range resp.NodeEndpoints {
		endpoints[protocol.NodeID(e.NodeID)] = protocol.JoinAddress(e.Host, e.Port)
	}
	follow, err := f.handleLeader(code, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, endpoints)
	if err != nil {
		return false, err
	}
	if !follow {
		return false, tryAgain("fetch snapshot %s at %d: the leader changed", id.FileName(), w.Size())
	}
	got := snapshot.ID{Offset: p.SnapshotID.EndOffset, Epoch: protocol.ControllerEpoch(p.SnapshotID.Epoch)}
	if got != id || p.Position != w.Size() || len(p.Bytes) == 0 || p.Position+int64(len(p.Bytes)) > p.Size {
		f.lost()
		return false, tryAgain("fetch snapshot %s at %d: the response has %d of %d bytes at %d of %s",
			id.FileName(), w.Size(), len(p.Bytes), p.Size, p.Position, got.FileName())
	}
	if _, err := w.Write(p.Bytes); err != nil {
		return false, err
	}
	return w.Size() == p.Size, nil
}

func topError(resp *kmsg.FetchSnapshotResponse) error {
	if resp == nil {
		return protocol.ErrUnknownServerError
	}
	return protocol.Error(resp.ErrorCode)
}

func (f *Follower) chunkRequest(epoch protocol.ControllerEpoch, id snapshot.ID, position int64) *kmsg.FetchSnapshotRequest {
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.ClusterID, req.ReplicaID, req.MaxBytes = &f.cfg.ClusterID, int32(f.cfg.NodeID), f.cfg.SnapshotMaxBytes
	topic := kmsg.NewFetchSnapshotRequestTopic()
	topic.Topic = protocol.MetadataTopic
	p := kmsg.NewFetchSnapshotRequestTopicPartition()
	p.CurrentLeaderEpoch = int32(epoch)
	p.SnapshotID.EndOffset, p.SnapshotID.Epoch = id.Offset, int32(id.Epoch)
	p.Position = position
	p.ReplicaDirectoryID = f.cfg.DirectoryID
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req
}
