package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// DescribeProducers returns the producer states of this broker's replicas.
type DescribeProducers struct {
	images     imageSource
	partitions partitionSource
}

// NewDescribeProducers returns the handler for the partitions of this broker.
func NewDescribeProducers(images imageSource, partitions partitionSource) *DescribeProducers {
	return &DescribeProducers{images: images, partitions: partitions}
}

// API returns the handler's entry for a server.
func (h *DescribeProducers) API() server.API {
	return server.Serve(kmsg.DescribeProducers, h.Handle)
}

// Handle responds from the state of the logs.
func (h *DescribeProducers) Handle(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeProducersRequest)
	resp := kmsg.NewPtrDescribeProducersResponse()
	resp.Version = body.Version
	img := h.images.Image()
	// A partition that is named twice shares the first description.
	described := make(map[protocol.TopicPartition]kmsg.DescribeProducersResponseTopicPartition)
	for i := range body.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = body.Topics[i].Topic
		invalid := protocol.ValidateTopicName(t.Topic)
		for _, partition := range body.Topics[i].Partitions {
			tp := protocol.TopicPartition{Topic: t.Topic, Partition: partition}
			if p, ok := described[tp]; ok {
				t.Partitions = append(t.Partitions, p)
				continue
			}
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition = partition
			err := invalid
			if err == nil {
				err = h.describe(img, tp, &p)
			}
			if err != nil {
				p.ErrorCode = int16(protocol.CodeOf(err))
				p.ErrorMessage = protocol.MessageOf(err)
			}
			described[tp] = p
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return server.Answer{Response: resp}
}

func (h *DescribeProducers) describe(img *metadata.Image, tp protocol.TopicPartition, out *kmsg.DescribeProducersResponseTopicPartition) error {
	p, err := hosted(img, h.partitions, tp)
	if err != nil {
		return err
	}
	producers, err := p.ActiveProducers()
	if err != nil {
		return err
	}
	for _, in := range producers {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch = in.ID, int32(in.Epoch)
		a.LastSequence, a.LastTimestamp = in.LastSequence, in.LastTimestampMs
		a.CoordinatorEpoch, a.CurrentTxnStartOffset = in.CoordinatorEpoch, in.TxnFirstOffset
		out.ActiveProducers = append(out.ActiveProducers, a)
	}
	return nil
}
