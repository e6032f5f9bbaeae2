package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// writeTxnMarkers serves coordinators, and operators who abort a hanging transaction (KIP-664).
func (a *Admin) writeTxnMarkers(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.WriteTxnMarkersRequest)
	markers := make([]txn.Marker, len(body.Markers))
	for i, m := range body.Markers {
		var partitions []protocol.TopicPartition
		for _, topic := range m.Topics {
			partitions = txnstate.AppendPartitions(partitions, topic.Topic, topic.Partitions)
		}
		markers[i] = txn.Marker{
			Producer: txnstate.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}, Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch,
			EpochBump: m.TransactionVersion >= txnstate.EpochBumpVersion, Partitions: txnstate.SortedSet(partitions),
		}
	}
	var wait func(context.Context) [][]protocol.Error
	a.Transactions.UnlessLate(body, func() { wait = a.Transactions.WriteMarkers(markers) })
	if wait == nil {
		return server.Answer{Response: refusal.Response(body, int16(protocol.ErrNotLeaderForPartition), nil)}
	}
	return respondLater(func(ctx context.Context) kmsg.Response {
		resp := &kmsg.WriteTxnMarkersResponse{Version: body.Version}
		index := make(map[int64]int) // Kafka reads one entry per producer
		for i, codes := range wait(ctx) {
			at, ok := index[markers[i].Producer.ID]
			if !ok {
				at = len(resp.Markers)
				index[markers[i].Producer.ID] = at
				resp.Markers = append(resp.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: markers[i].Producer.ID})
			}
			for name, ids := range protocol.ByTopic(markers[i].Partitions) {
				topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: name}
				for j, id := range ids {
					topic.Partitions = append(topic.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: id, ErrorCode: int16(codes[j])})
				}
				resp.Markers[at].Topics, codes = append(resp.Markers[at].Topics, topic), codes[len(ids):]
			}
		}
		return resp
	})
}
