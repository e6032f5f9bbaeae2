package share_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/scripttest"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// remoteHighWatermark is the high watermark of every partition that another broker leads.
const remoteHighWatermark = 100

// serve handles a request from broker 1. Share state requests go to the real service of broker 2,
// unless the peer's mode is an error code. Produce and ListOffsets are faked. It prints one line
// per partition, because the grouping into requests depends on the scheduler.
func (s *script) serve(ctx context.Context, to scripttest.Peer, req kmsg.Request) kmsg.Response {
	api := strings.Replace(kmsg.NameForKey(req.Key()), "ShareGroup", "", 1)
	show := func(topicID protocol.UUID, index int32, request, response string) {
		if to.Mode == "hang" {
			response = "no response"
		}
		partition := name(sharestate.Partition{TopicID: topicID, Index: index})
		s.Event(partition, "to %d: %s %s%s: %s", to.ID, api, partition, request, response)
	}
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		return s.serveProduce(to, req)
	case *kmsg.ListOffsetsRequest:
		resp := new(kmsg.ListOffsetsResponse)
		for _, t := range req.Topics {
			topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				show(scripttest.TopicID(t.Topic), p.Partition, fmt.Sprint(" timestamp=", p.Timestamp), unless(to.Code(), "%d", remoteHighWatermark))
				topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(to.Code()), Offset: remoteHighWatermark})
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	resp := refusal.Response(req, int16(to.Code()), nil)
	if to.Code() == protocol.None {
		resp = s.remote.Serve(req)(ctx)
	}
	showState(req, resp, show)
	return resp
}

// showState prints a share state request with its response, whose partitions have the same order.
func showState(req kmsg.Request, resp kmsg.Response, show func(topicID protocol.UUID, index int32, request, response string)) {
	switch resp := resp.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for i, t := range req.(*kmsg.InitializeShareGroupStateRequest).Topics {
			for j, p := range t.Partitions {
				show(t.TopicID, p.Partition, fmt.Sprintf(" state-epoch=%d start=%d", p.StateEpoch, p.StartOffset), code(resp.Topics[i].Partitions[j].ErrorCode))
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for i, t := range req.(*kmsg.ReadShareGroupStateRequest).Topics {
			for j, p := range t.Partitions {
				r, batches := resp.Topics[i].Partitions[j], ""
				for _, b := range r.StateBatches {
					batches += describeBatch(b)
				}
				show(t.TopicID, p.Partition, fmt.Sprint(" leader-epoch=", p.LeaderEpoch),
					unless(protocol.Error(r.ErrorCode), "state-epoch=%d start=%d%s", r.StateEpoch, r.StartOffset, batches))
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for i, t := range req.(*kmsg.WriteShareGroupStateRequest).Topics {
			for j, p := range t.Partitions {
				request := fmt.Sprintf(" start=%d complete=%d", p.StartOffset, p.DeliveryCompleteCount)
				for _, b := range p.StateBatches {
					request += describeBatch(kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch(b))
				}
				show(t.TopicID, p.Partition, request, code(resp.Topics[i].Partitions[j].ErrorCode))
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				show(t.TopicID, p.Partition, "", code(p.ErrorCode))
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				show(t.TopicID, p.Partition, "", unless(protocol.Error(p.ErrorCode), "start=%d complete=%d", p.StartOffset, p.DeliveryCompleteCount))
			}
		}
	}
}

func describeBatch(b kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch) string {
	states := []string{"available", "acquired", "acknowledged", "archiving", "archived"}
	return fmt.Sprintf(" %d..%d#%d=%s", b.FirstOffset, b.LastOffset, b.DeliveryCount, states[b.DeliveryState])
}

// serveProduce prints dead letters, in the stream of t-0, where they all come from.
func (s *script) serveProduce(to scripttest.Peer, req *kmsg.ProduceRequest) kmsg.Response {
	resp := new(kmsg.ProduceResponse)
	for _, t := range req.Topics {
		topic := kmsg.ProduceResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			var letters strings.Builder
			err := batch.Batch(p.Records).Each(func(r batch.Record) error {
				fmt.Fprintf(&letters, "\n  value=%q", r.Value)
				for h := range r.Headers.All() {
					fmt.Fprintf(&letters, " %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
				}
				return nil
			})
			s.Event("t-0", "to %d: Produce %s-%d acks=%d: %s%s", to.ID, t.Topic, p.Partition, req.Acks, to.Mode, unless(err, "%s", &letters))
			topic.Partitions = append(topic.Partitions, kmsg.ProduceResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(to.Code())})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}
