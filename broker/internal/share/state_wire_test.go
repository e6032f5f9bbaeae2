package share

import (
	"reflect"
	"testing"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/protocol"
)

func TestOperationsAndResultsSurviveTheWire(t *testing.T) {
	batches := []sharestate.Batch{{First: 7, Last: 9, State: sharestate.Archiving, DeliveryCount: 2}}
	for op, states := range map[sharestate.Operation]struct{ request, result sharestate.State }{
		sharestate.Initialize:  {request: sharestate.State{StateEpoch: 3, StartOffset: 5}},
		sharestate.Read:        {sharestate.State{LeaderEpoch: 4}, sharestate.State{StateEpoch: 3, StartOffset: 5, Batches: batches}},
		sharestate.Write:       {request: sharestate.State{StateEpoch: 3, LeaderEpoch: 4, StartOffset: 5, Complete: 6, Batches: batches}},
		sharestate.Delete:      {},
		sharestate.ReadSummary: {result: sharestate.State{StateEpoch: 3, LeaderEpoch: 4, StartOffset: 5, Complete: 6}},
	} {
		var requests []sharestate.Request
		for i, topic := range []byte{2, 1, 2} {
			key := sharestate.Key{Group: "g", Partition: sharestate.Partition{TopicID: protocol.UUID{topic}, Index: int32(i)}}
			requests = append(requests, sharestate.Request{Operation: op, Key: key, State: states.request})
		}
		req := encodeStateRequest(requests)
		req.SetVersion(req.MaxVersion())
		if err := req.ReadFrom(req.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		if got := decodeStateRequest(req); !reflect.DeepEqual(got, requests) || reflect.ValueOf(req).Elem().FieldByName("Topics").Len() != 2 {
			t.Errorf("sent %+v as %+v, received %+v", requests, req, got)
		}

		results := []stateResult{{State: states.result}, {State: states.result}, {err: protocol.Errorf(protocol.ErrFencedStateEpoch, "100%% stale")}}
		resp := encodeStateResponse(req, results)
		if err := resp.ReadFrom(resp.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		got := decodeStateResponse(resp)
		for i, want := range results {
			if got := got[requests[i].Key.Partition]; !reflect.DeepEqual(got.err, want.err) || want.err == nil && !reflect.DeepEqual(got.State, want.State) {
				t.Errorf("operation %d: received %+v, want %+v", op, got, want)
			}
		}
	}
}
