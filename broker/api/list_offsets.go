package api

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// consumerReplica is the replica ID of a consumer.
const consumerReplica int32 = -1

// timestampSince maps each special timestamp to the first version that supports it. No version
// supports other negative timestamps.
var timestampSince = map[int64]int16{
	replica.LatestTimestamp:       1,
	replica.EarliestTimestamp:     1,
	replica.MaxTimestamp:          7,
	replica.EarliestLocal:         8,  // KIP-405
	replica.LatestTiered:          9,  // KIP-1005
	replica.EarliestPendingUpload: 11, // KIP-1023
}

// ListOffsets looks up offsets by timestamp, and the start and end of logs.
type ListOffsets struct {
	// RemoteTimeout returns remote.list.offsets.request.timeout.ms. If it is nil, remote storage limits
	// each lookup by itself.
	RemoteTimeout func() time.Duration

	images     imageSource
	partitions partitionSource
	log        zerolog.Logger
}

// NewListOffsets returns the handler for the partitions of this broker.
func NewListOffsets(images imageSource, partitions partitionSource, log zerolog.Logger) *ListOffsets {
	return &ListOffsets{images: images, partitions: partitions, log: log}
}

// API returns the handler's entry for a server.
func (h *ListOffsets) API() server.API {
	return server.Serve(kmsg.ListOffsets, h.Handle)
}

// parallelLookups limits the partitions of one request that wait for the disk or remote storage at a time.
// It is fixed, because a larger machine serves more requests instead.
const parallelLookups = 16

// Handle responds at once, unless a lookup may need remote storage (KIP-1075).
func (h *ListOffsets) Handle(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListOffsetsRequest)
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Version = body.Version
	img := h.images.Image()
	var local, remote []func(context.Context)
	seen := make(map[protocol.TopicPartition]int)
	for i := range body.Topics {
		for j := range body.Topics[i].Partitions {
			seen[protocol.TopicPartition{Topic: body.Topics[i].Topic, Partition: body.Topics[i].Partitions[j].Partition}]++
		}
	}
	for i := range body.Topics {
		in := &body.Topics[i]
		out := kmsg.NewListOffsetsResponseTopic()
		// The capacity keeps the results in place for the lookups that come later.
		out.Topic, out.Partitions = in.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(in.Partitions))
		for j := range in.Partitions {
			tp := protocol.TopicPartition{Topic: in.Topic, Partition: in.Partitions[j].Partition}
			n, first := seen[tp]
			if !first {
				continue // a repeated partition has one result
			}
			delete(seen, tp)
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition, p.Timestamp, p.Offset, p.LeaderEpoch = tp.Partition, -1, -1, -1
			out.Partitions = append(out.Partitions, p)
			wanted, result := &in.Partitions[j], &out.Partitions[len(out.Partitions)-1]
			switch partition, err := h.resolve(img, body, tp, wanted, n > 1); {
			case err != nil:
				result.ErrorCode = int16(h.code(body.Version, tp, err))
			case partition.MayWaitFor(wanted.Timestamp):
				remote = append(remote, func(ctx context.Context) { h.list(ctx, partition, body, wanted, result) })
			case wanted.Timestamp >= 0 || wanted.Timestamp == replica.MaxTimestamp:
				local = append(local, func(ctx context.Context) { h.list(ctx, partition, body, wanted, result) })
			default:
				h.list(ctx, partition, body, wanted, result)
			}
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	runLookups(ctx, local)
	if len(remote) == 0 {
		return server.Answer{Response: resp}
	}
	received, timeout := req.Received, h.remoteTimeout(body)
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, received.Add(timeout))
			defer cancel()
		}
		runLookups(ctx, remote)
		return server.Answer{Response: resp}
	}}
}

// runLookups runs lookups concurrently, and waits for them.
func runLookups(ctx context.Context, lookups []func(context.Context)) {
	if len(lookups) == 0 {
		return
	}
	var group errgroup.Group
	group.SetLimit(parallelLookups)
	for _, lookup := range lookups {
		group.Go(func() error { lookup(ctx); return nil })
	}
	_ = group.Wait() // the errors are in the response
}

func (h *ListOffsets) remoteTimeout(body *kmsg.ListOffsetsRequest) time.Duration {
	if body.Version >= 10 && body.TimeoutMillis > 0 {
		return saturate.Millis(body.TimeoutMillis)
	}
	if h.RemoteTimeout == nil {
		return 0
	}
	return h.RemoteTimeout()
}

// resolve validates the request for one partition, and finds its replica.
func (h *ListOffsets) resolve(img *metadata.Image, body *kmsg.ListOffsetsRequest, tp protocol.TopicPartition,
	in *kmsg.ListOffsetsRequestTopicPartition, twice bool,
) (*replica.Partition, error) {
	if body.IsolationLevel != 0 && body.IsolationLevel != 1 {
		return nil, protocol.ErrUnknownServerError
	}
	if twice {
		return nil, protocol.ErrInvalidRequest
	}
	if since, ok := timestampSince[in.Timestamp]; in.Timestamp < 0 && (!ok || body.Version < since) {
		return nil, protocol.ErrUnsupportedVersion
	}
	return hosted(img, h.partitions, tp)
}

// list fills in the result for one partition.
func (h *ListOffsets) list(ctx context.Context, p *replica.Partition, body *kmsg.ListOffsetsRequest,
	in *kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition,
) {
	found, err := p.FindOffset(ctx, replica.ListOffsetRequest{
		Timestamp:          in.Timestamp,
		ReadCommitted:      body.IsolationLevel == 1,
		Client:             body.ReplicaID == consumerReplica,
		FollowerToo:        body.ReplicaID == protocol.DebuggingReplica,
		CurrentLeaderEpoch: protocol.LeaderEpoch(in.CurrentLeaderEpoch),
	})
	if err != nil {
		out.ErrorCode = int16(h.code(body.Version, p.TopicPartition(), err))
		return
	}
	p.ReportCompaction(&in.UnknownTags, &out.UnknownTags)
	out.Timestamp, out.Offset = found.Timestamp, found.Offset
	if body.Version >= 4 {
		out.LeaderEpoch = int32(found.LeaderEpoch)
	}
}

// code returns an error code that the client's version knows.
func (h *ListOffsets) code(version int16, tp protocol.TopicPartition, err error) protocol.Error {
	code := protocol.CodeOf(err)
	if code == protocol.ErrOffsetNotAvailable && version < 5 {
		return protocol.ErrLeaderNotAvailable
	}
	if protocol.IsBug(err) && !errors.Is(err, context.Canceled) {
		h.log.Error().Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("list offsets failed")
	}
	return code
}
