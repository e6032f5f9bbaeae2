package share

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// decodeStateRequest returns the operations of a request, in its order. As in Kafka, there are
// none if the group ID is empty.
func decodeStateRequest(req kmsg.Request) (requests []sharestate.Request) {
	add := func(op sharestate.Operation, group string, topicID protocol.UUID, index int32, state sharestate.State, elections ...logreport.Election) {
		if group != "" {
			key := sharestate.Key{Group: group, Partition: sharestate.Partition{TopicID: topicID, Index: index}}
			requests = append(requests, sharestate.Request{Operation: op, Key: key, State: state, Elections: elections})
		}
	}
	switch req := req.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(sharestate.Initialize, req.GroupID, t.TopicID, p.Partition, sharestate.State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset})
			}
		}
	case *kmsg.ReadShareGroupStateRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				state := sharestate.State{LeaderEpoch: protocol.LeaderEpoch(p.LeaderEpoch)}
				add(sharestate.Read, req.GroupID, t.TopicID, p.Partition, state, logreport.ElectionsOf(&p.UnknownTags)...)
			}
		}
	case *kmsg.WriteShareGroupStateRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				state := sharestate.State{StateEpoch: p.StateEpoch, LeaderEpoch: protocol.LeaderEpoch(p.LeaderEpoch), StartOffset: p.StartOffset, Complete: p.DeliveryCompleteCount}
				for _, b := range p.StateBatches {
					state.Batches = append(state.Batches, decodeBatch(kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch(b)))
				}
				add(sharestate.Write, req.GroupID, t.TopicID, p.Partition, state)
			}
		}
	case *kmsg.DeleteShareGroupStateRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(sharestate.Delete, req.GroupID, t.TopicID, p.Partition, sharestate.State{})
			}
		}
	case *kmsg.ReadShareGroupStateSummaryRequest:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				add(sharestate.ReadSummary, req.GroupID, t.TopicID, p.Partition, sharestate.State{})
			}
		}
	}
	return requests
}

func decodeBatch(b kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch) sharestate.Batch {
	return sharestate.Batch{First: b.FirstOffset, Last: b.LastOffset, State: sharestate.DeliveryState(b.DeliveryState), DeliveryCount: b.DeliveryCount}
}

func encodeBatch(b sharestate.Batch) kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch {
	return kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.State), DeliveryCount: b.DeliveryCount}
}

// encodeStateResponse returns the response with the results of decodeStateRequest's operations.
func encodeStateResponse(req kmsg.Request, results []stateResult) kmsg.Response {
	if len(results) == 0 {
		return req.ResponseKind()
	}
	next := func(code *int16, message **string) sharestate.State {
		r := results[0]
		*code, *message, results = int16(protocol.CodeOf(r.err)), protocol.MessageOf(r.err), results[1:]
		return r.State
	}
	resp := refusal.Response(req, int16(protocol.None), nil) // it has the request's partitions
	switch resp := resp.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				next(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage)
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				state := next(&p.ErrorCode, &p.ErrorMessage)
				p.StateEpoch, p.StartOffset = state.StateEpoch, state.StartOffset
				for _, b := range state.Batches {
					p.StateBatches = append(p.StateBatches, encodeBatch(b))
				}
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				next(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage)
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				next(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage)
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				state := next(&p.ErrorCode, &p.ErrorMessage)
				if p.ErrorCode == 0 {
					p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount = state.StateEpoch, int32(state.LeaderEpoch), state.StartOffset, state.Complete
				}
			}
		}
	}
	return resp
}

// encodeStateRequest returns the request for operations of one kind and group. It sorts them.
func encodeStateRequest(requests []sharestate.Request) kmsg.Request {
	group := requests[0].Key.Group
	switch requests[0].Operation {
	case sharestate.Initialize:
		type partition = kmsg.InitializeShareGroupStateRequestTopicPartition
		return &kmsg.InitializeShareGroupStateRequest{GroupID: group, Topics: byTopic[kmsg.InitializeShareGroupStateRequestTopic](requests, func(r sharestate.Request) partition {
			return partition{Partition: r.Key.Index, StateEpoch: r.StateEpoch, StartOffset: r.StartOffset}
		})}
	case sharestate.Read:
		type partition = kmsg.ReadShareGroupStateRequestTopicPartition
		return &kmsg.ReadShareGroupStateRequest{GroupID: group, Topics: byTopic[kmsg.ReadShareGroupStateRequestTopic](requests, func(r sharestate.Request) partition {
			p := partition{Partition: r.Key.Index, LeaderEpoch: int32(r.LeaderEpoch)}
			logreport.TagElections(&p.UnknownTags, r.Elections)
			return p
		})}
	case sharestate.Write:
		type partition = kmsg.WriteShareGroupStateRequestTopicPartition
		return &kmsg.WriteShareGroupStateRequest{GroupID: group, Topics: byTopic[kmsg.WriteShareGroupStateRequestTopic](requests, func(r sharestate.Request) partition {
			p := partition{Partition: r.Key.Index, StateEpoch: r.StateEpoch, LeaderEpoch: int32(r.LeaderEpoch), StartOffset: r.StartOffset, DeliveryCompleteCount: r.Complete}
			for _, b := range r.Batches {
				p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch(encodeBatch(b)))
			}
			return p
		})}
	case sharestate.Delete:
		type partition = kmsg.DeleteShareGroupStateRequestTopicPartition
		return &kmsg.DeleteShareGroupStateRequest{GroupID: group, Topics: byTopic[kmsg.DeleteShareGroupStateRequestTopic](requests, func(r sharestate.Request) partition {
			return partition{Partition: r.Key.Index}
		})}
	default:
		type partition = kmsg.ReadShareGroupStateSummaryRequestTopicPartition
		return &kmsg.ReadShareGroupStateSummaryRequest{GroupID: group, Topics: byTopic[kmsg.ReadShareGroupStateSummaryRequestTopic](requests, func(r sharestate.Request) partition {
			return partition{Partition: r.Key.Index}
		})}
	}
}

// stateTopic is the form that a topic has in all five requests.
type stateTopic[P any] = struct {
	TopicID     [16]byte
	Partitions  []P
	UnknownTags kmsg.Tags
}

// byTopic lists each topic once, as Kafka expects.
func byTopic[T ~stateTopic[P], P any](requests []sharestate.Request, encode func(sharestate.Request) P) (topics []T) {
	slices.SortFunc(requests, func(a, b sharestate.Request) int { return bytes.Compare(a.Key.TopicID[:], b.Key.TopicID[:]) })
	for len(requests) > 0 {
		t := stateTopic[P]{TopicID: requests[0].Key.TopicID}
		for ; len(requests) > 0 && requests[0].Key.TopicID == t.TopicID; requests = requests[1:] {
			t.Partitions = append(t.Partitions, encode(requests[0]))
		}
		topics = append(topics, T(t))
	}
	return topics
}

// decodeStateResponse returns the results of a response, which may be nil.
func decodeStateResponse(resp kmsg.Response) map[sharestate.Partition]stateResult {
	results := make(map[sharestate.Partition]stateResult)
	add := func(topicID protocol.UUID, index int32, code int16, message *string, state sharestate.State) {
		results[sharestate.Partition{TopicID: topicID, Index: index}] = stateResult{state, peer.ErrorOf(code, message)}
	}
	switch resp := resp.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, sharestate.State{})
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				state := sharestate.State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset}
				for _, b := range p.StateBatches {
					state.Batches = append(state.Batches, decodeBatch(b))
				}
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, state)
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, sharestate.State{})
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, sharestate.State{})
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, sharestate.State{
					StateEpoch: p.StateEpoch, LeaderEpoch: protocol.LeaderEpoch(p.LeaderEpoch), StartOffset: p.StartOffset, Complete: p.DeliveryCompleteCount,
				})
			}
		}
	}
	return results
}
