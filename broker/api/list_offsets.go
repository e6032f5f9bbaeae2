package api

import (
	"context"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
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

// Handle responds at once, because all records are local.
func (h *ListOffsets) Handle(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListOffsetsRequest)
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Version = body.Version
	img := h.images.Image()
	seen := make(map[protocol.TopicPartition]int)
	for i := range body.Topics {
		for j := range body.Topics[i].Partitions {
			seen[protocol.TopicPartition{Topic: body.Topics[i].Topic, Partition: body.Topics[i].Partitions[j].Partition}]++
		}
	}
	for i := range body.Topics {
		in := &body.Topics[i]
		out := kmsg.NewListOffsetsResponseTopic()
		out.Topic = in.Topic
		for j := range in.Partitions {
			tp := protocol.TopicPartition{Topic: in.Topic, Partition: in.Partitions[j].Partition}
			n, first := seen[tp]
			if !first {
				continue // a repeated partition has one result
			}
			delete(seen, tp)
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition, p.Timestamp, p.Offset, p.LeaderEpoch = tp.Partition, -1, -1, -1
			if err := h.list(img, body, tp, &in.Partitions[j], n > 1, &p); err != nil {
				p.ErrorCode = int16(h.code(body.Version, tp, err))
			}
			out.Partitions = append(out.Partitions, p)
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	return server.Answer{Response: resp}
}

// list fills in the result for one partition.
func (h *ListOffsets) list(img *metadata.Image, body *kmsg.ListOffsetsRequest, tp protocol.TopicPartition,
	in *kmsg.ListOffsetsRequestTopicPartition, twice bool, out *kmsg.ListOffsetsResponseTopicPartition,
) error {
	if body.IsolationLevel != 0 && body.IsolationLevel != 1 {
		return protocol.ErrUnknownServerError
	}
	if twice {
		return protocol.ErrInvalidRequest
	}
	if since, ok := timestampSince[in.Timestamp]; in.Timestamp < 0 && (!ok || body.Version < since) {
		return protocol.ErrUnsupportedVersion
	}
	p, err := hosted(img, h.partitions, tp)
	if err != nil {
		return err
	}
	found, err := p.ListOffset(replica.ListOffsetRequest{
		Timestamp:          in.Timestamp,
		ReadCommitted:      body.IsolationLevel == 1,
		Client:             body.ReplicaID == consumerReplica,
		FollowerToo:        body.ReplicaID == protocol.DebuggingReplica,
		CurrentLeaderEpoch: protocol.LeaderEpoch(in.CurrentLeaderEpoch),
	})
	if err != nil {
		return err
	}
	p.ReportCompaction(&in.UnknownTags, &out.UnknownTags)
	out.Timestamp, out.Offset = found.Timestamp, found.Offset
	if body.Version >= 4 {
		out.LeaderEpoch = int32(found.LeaderEpoch)
	}
	return nil
}

// code returns an error code that the client's version knows.
func (h *ListOffsets) code(version int16, tp protocol.TopicPartition, err error) protocol.Error {
	code := protocol.CodeOf(err)
	if code == protocol.ErrOffsetNotAvailable && version < 5 {
		return protocol.ErrLeaderNotAvailable
	}
	if protocol.IsBug(err) {
		h.log.Error().Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("list offsets failed")
	}
	return code
}
