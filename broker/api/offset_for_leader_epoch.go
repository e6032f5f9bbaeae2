package api

import (
	"context"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// OffsetForLeaderEpoch returns the end offsets of leader epochs. Replicas and consumers use them to
// detect a truncation (KIP-101, KIP-320).
type OffsetForLeaderEpoch struct {
	images     imageSource
	partitions partitionSource
	log        zerolog.Logger
}

// NewOffsetForLeaderEpoch returns the handler for the partitions of this broker.
func NewOffsetForLeaderEpoch(images imageSource, partitions partitionSource, log zerolog.Logger) *OffsetForLeaderEpoch {
	return &OffsetForLeaderEpoch{images: images, partitions: partitions, log: log}
}

// API returns the handler's entry for a server.
func (h *OffsetForLeaderEpoch) API() server.API {
	return server.Serve(kmsg.OffsetForLeaderEpoch, h.Handle)
}

// Handle responds from the leader epoch caches.
func (h *OffsetForLeaderEpoch) Handle(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.OffsetForLeaderEpochRequest)
	resp, undefined := h.lookUp(body)
	source, canCatchUp := h.images.(fetch.Images)
	if len(undefined) == 0 || !canCatchUp {
		return server.Answer{Response: resp}
	}
	// A leader that was frozen or isolated may not know that it has been replaced. If it
	// called its successor's epoch undefined, the consumer would reset its position.
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		err := source.CatchUp(ctx)
		resp, undefined := h.lookUp(body)
		if err != nil {
			for _, p := range undefined {
				p.ErrorCode = int16(protocol.ErrUnknownLeaderEpoch)
			}
		}
		return server.Answer{Response: resp}
	}}
}

// lookUp returns the response, and those of its partitions that have no offset for a valid epoch.
func (h *OffsetForLeaderEpoch) lookUp(body *kmsg.OffsetForLeaderEpochRequest) (resp *kmsg.OffsetForLeaderEpochResponse, undefined []*kmsg.OffsetForLeaderEpochResponseTopicPartition) {
	resp = kmsg.NewPtrOffsetForLeaderEpochResponse()
	resp.Version = body.Version
	img := h.images.Image()
	for i := range body.Topics {
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = body.Topics[i].Topic
		for _, in := range body.Topics[i].Partitions {
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			p.Partition, p.LeaderEpoch, p.EndOffset = in.Partition, -1, -1
			tp := protocol.TopicPartition{Topic: t.Topic, Partition: in.Partition}
			found, err := hosted(img, h.partitions, tp)
			if err == nil {
				var epoch protocol.LeaderEpoch
				epoch, p.EndOffset, err = found.EndOffsetForEpoch(
					protocol.LeaderEpoch(in.CurrentLeaderEpoch), protocol.LeaderEpoch(in.LeaderEpoch))
				p.LeaderEpoch = int32(epoch)
			}
			if err != nil {
				p.ErrorCode = int16(protocol.CodeOf(err))
			}
			t.Partitions = append(t.Partitions, p)
		}
		for j, in := range body.Topics[i].Partitions {
			if p := &t.Partitions[j]; p.ErrorCode == 0 && p.EndOffset < 0 && in.LeaderEpoch >= 0 {
				undefined = append(undefined, p)
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, undefined
}
