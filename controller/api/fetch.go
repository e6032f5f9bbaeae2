package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
)

// maxFetchBytes bounds the log or checkpoint bytes in one response, whatever the request allows.
// Kafka's brokers request the same amount. The first batch is always returned whole.
const maxFetchBytes = 8 << 20

// fetch serves Kafka's Fetch of __cluster_metadata-0 (KIP-595) to observers: brokers, and
// controllers that are not voters. A fetch at the log end waits for new records, a leadership
// change, or its timeout.
func (h *handlers) fetch(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.FetchRequest)
	f := &logFetch{h: h, version: body.Version, maxBytes: min(int(body.MaxBytes), maxFetchBytes)}
	if body.ClusterID != nil && *body.ClusterID != h.Metadata.ClusterID {
		return server.Answer{Response: f.refuse(protocol.ErrInconsistentClusterID)}
	}
	if !fetchesMetadata(body) {
		return server.Answer{Response: f.refuse(protocol.ErrInvalidRequest)}
	}
	f.at = body.Topics[0].Partitions[0]
	f.replica = replicaKey{id: protocol.NodeID(body.ReplicaID), directory: f.at.ReplicaDirectoryID}
	if body.Version >= 15 {
		f.replica.id = protocol.NodeID(body.ReplicaState.ID)
	}
	if body.MaxWaitMillis < 0 || f.at.FetchOffset < 0 || f.at.LastFetchedEpoch < 0 || f.at.LastFetchedEpoch > f.at.CurrentLeaderEpoch {
		leadership, _ := h.Metadata.Leadership()
		return server.Answer{Response: f.response(leadership, f.empty(protocol.ErrInvalidRequest))}
	}
	f.watch()
	resp, ready := f.try()
	if ready || body.MaxWaitMillis == 0 {
		return server.Answer{Response: resp}
	}
	deadline := req.Received.Add(saturate.Millis(body.MaxWaitMillis))
	return server.Answer{Wait: func(ctx context.Context) server.Answer { return f.wait(ctx, resp, deadline) }}
}

func fetchesMetadata(body *kmsg.FetchRequest) bool {
	if len(body.Topics) != 1 || len(body.Topics[0].Partitions) != 1 || body.Topics[0].Partitions[0].Partition != 0 {
		return false
	}
	if body.Version >= 13 {
		return body.Topics[0].TopicID == protocol.MetadataTopicID
	}
	return body.Topics[0].Topic == protocol.MetadataTopic
}

// logFetch is one fetch of the metadata log.
type logFetch struct {
	h        *handlers
	version  int16
	maxBytes int
	at       kmsg.FetchRequestTopicPartition
	replica  replicaKey

	// The channels that wake the fetch. They are obtained before each read, so that no change is
	// missed.
	grown, moved <-chan struct{}
}

func (f *logFetch) watch() {
	f.grown = f.h.Metadata.Grown()
	_, f.moved = f.h.Metadata.Leadership()
}

func (f *logFetch) wait(ctx context.Context, resp *kmsg.FetchResponse, deadline time.Time) server.Answer {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	for {
		select {
		case <-f.grown:
		case <-f.moved:
		case <-timer.C:
			return server.Answer{Response: resp}
		case <-ctx.Done():
			return server.Answer{Close: fmt.Errorf("fetch was parked: %w", ctx.Err())}
		}
		f.watch()
		var ready bool
		if resp, ready = f.try(); ready {
			return server.Answer{Response: resp}
		}
	}
}

// try returns the current response, and whether it should be sent without waiting.
func (f *logFetch) try() (*kmsg.FetchResponse, bool) {
	m := f.h.Metadata
	leadership, _ := m.Leadership()
	if code := leaderOnly(leadership, f.at.CurrentLeaderEpoch); code != protocol.None {
		return f.response(leadership, f.empty(code)), true
	}
	p := f.empty(protocol.None)
	end := m.Log.LEO()
	p.HighWatermark, p.LogStartOffset = end, m.Log.LogStartOffset()
	wantsOldest := wire.OldestSnapshot.In(&f.at.UnknownTags)
	if wantsOldest {
		wire.OldestSnapshot.Set(&p.UnknownTags, nil)
	}
	at, err := m.locate(f.at.FetchOffset, protocol.LeaderEpoch(f.at.LastFetchedEpoch), wantsOldest)
	if err == nil && at == located {
		f.h.observers.note(f.replica, leadership.Epoch, f.at.FetchOffset, end, time.Now())
		p.RecordBatches, err = f.read(end)
		if err != nil && f.isFollower() {
			p.RecordBatches = []byte{}
			at, err = f.skipUnreadable(err)
		}
	}
	if err != nil {
		f.h.Log.Error().Err(err).Int64("offset", f.at.FetchOffset).Int32("replica", int32(f.replica.id)).Msg("metadata log cannot be read")
		return f.response(leadership, f.empty(protocol.ErrUnknownServerError)), true
	}
	p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = int32(at.epoch), at.end
	p.SnapshotID.Epoch, p.SnapshotID.EndOffset = int32(at.snapshot.Epoch), at.snapshot.Offset
	return f.response(leadership, p), at != located || len(p.RecordBatches) > 0 || end > f.at.HighWatermark
}

func (f *logFetch) read(end int64) ([]byte, error) {
	if f.at.FetchOffset >= end {
		return []byte{}, nil
	}
	slice, err := f.h.Metadata.Log.Read(f.at.FetchOffset, f.maxBytes, end, true)
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	// A tool's fetch is verified too, so that the log learns of its damage.
	batches, err := slice.VerifiedBytes()
	if err != nil && !f.isFollower() {
		return slice.Bytes()
	}
	return batches, err
}

// isFollower is false for the tools that inspect the log, which report damage themselves.
func (f *logFetch) isFollower() bool { return f.replica.id >= 0 }

// skipUnreadable sends a follower to the newest checkpoint, if that is ahead of it. Nothing repairs
// the records that a checkpoint covers, so the follower would otherwise wait until they expire.
func (f *logFetch) skipUnreadable(cause error) (location, error) {
	ids, err := snapshot.Checkpoints(f.h.Metadata.FS, f.h.Metadata.Dir)
	if len(ids) == 0 || ids[len(ids)-1].Offset <= f.at.FetchOffset {
		return located, errors.Join(cause, err)
	}
	f.h.Log.Warn().Err(cause).Int64("offset", f.at.FetchOffset).Int32("replica", int32(f.replica.id)).
		Msg("metadata log cannot be read; the follower gets a snapshot instead")
	at := located
	at.snapshot = ids[len(ids)-1]
	return at, nil
}

func (f *logFetch) refuse(code protocol.Error) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version, resp.ErrorCode = f.version, int16(code)
	return resp
}

func (f *logFetch) empty(code protocol.Error) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.ErrorCode, p.HighWatermark, p.LogStartOffset = int16(code), -1, f.h.Metadata.Log.LogStartOffset()
	p.RecordBatches = []byte{}
	p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{} // empty instead of null, as in Kafka
	return p
}

func (f *logFetch) response(leadership raftlog.Leadership, p kmsg.FetchResponseTopicPartition) *kmsg.FetchResponse {
	resp := f.refuse(protocol.None)
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(leadership.Leader), int32(leadership.Epoch)
	topic := kmsg.NewFetchResponseTopic()
	topic.Topic, topic.TopicID = protocol.MetadataTopic, protocol.MetadataTopicID
	topic.Partitions = append(topic.Partitions, p)
	resp.Topics = append(resp.Topics, topic)
	if host, port, ok := f.h.Metadata.Endpoint(leadership.Leader); ok {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port = int32(leadership.Leader), host, int32(port)
		resp.Brokers = append(resp.Brokers, b)
	}
	return resp
}

// leaderOnly returns an error code unless this node is the leader of epoch.
func leaderOnly(l raftlog.Leadership, epoch int32) protocol.Error {
	switch {
	case epoch < int32(l.Epoch):
		return protocol.ErrFencedLeaderEpoch
	case epoch > int32(l.Epoch):
		return protocol.ErrUnknownLeaderEpoch
	case !l.Leading:
		return protocol.ErrNotLeaderForPartition
	}
	return protocol.None
}

// location tells a follower where to continue: at its fetch offset, at a diverging epoch, or from a
// checkpoint.
type location struct {
	epoch    protocol.LeaderEpoch // −1 if the logs do not diverge
	end      int64
	snapshot snapshot.ID // −1 if none is needed
}

// located is the location of a follower that can continue at its fetch offset.
var located = location{epoch: -1, end: -1, snapshot: snapshot.ID{Offset: -1, Epoch: -1}}

// locate checks whether this log continues a follower's, which ends at offset with a record of
// epoch. A follower that needs a checkpoint gets the newest, unless it wants the oldest.
func (m *MetadataLog) locate(offset int64, epoch protocol.LeaderEpoch, wantsOldest bool) (location, error) {
	start := m.Log.LogStartOffset()
	own, end := m.Log.EndOffsetFor(epoch)
	if own < 0 { // the follower's epoch is newer than all of this log's
		own, _ = m.Log.LatestEpoch()
		end = m.Log.LEO()
	}
	known := epoch >= m.Log.EpochFor(start)
	if offset > start && known && own == epoch && offset <= end {
		return located, nil
	}
	ids, err := snapshot.Checkpoints(m.FS, m.Dir)
	if err != nil {
		return located, err
	}
	needsCheckpoint := offset == 0 || offset <= start || !known
	switch {
	case offset >= start && slices.Contains(ids, snapshot.ID{Offset: offset, Epoch: protocol.ControllerEpoch(epoch)}):
		return located, nil // the follower has just loaded this checkpoint
	case needsCheckpoint && len(ids) > 0:
		// An empty follower also gets the checkpoint, which is smaller than the log.
		loc := located
		loc.snapshot = ids[len(ids)-1]
		oldest := slices.IndexFunc(ids, func(id snapshot.ID) bool { return id.Offset >= start })
		if wantsOldest && oldest >= 0 {
			loc.snapshot = ids[oldest]
		}
		return loc, nil
	case offset < start:
		return located, errors.New("the log starts later, and no snapshot covers the earlier records")
	case offset == 0:
		return located, nil
	}
	loc := located
	loc.epoch, loc.end = max(own, 0), max(end, 0)
	return loc, nil
}
