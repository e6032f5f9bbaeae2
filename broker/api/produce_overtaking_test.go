package api

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

func TestBatchAfterARefusalWaitsForTheRetry(t *testing.T) {
	const (
		stored     = protocol.None
		notLeader  = protocol.ErrNotLeaderForPartition // another broker leads during this step
		deferred   = protocol.ErrNotEnoughReplicas
		outOfOrder = protocol.ErrOutOfOrderSequenceNumber
	)
	type step struct {
		epoch    int16
		sequence int32
		want     protocol.Error
	}
	tests := map[string][]step{
		"new producer": {
			{0, 0, notLeader}, {0, 1, deferred}, {0, 2, deferred}, {0, 0, stored}, {0, 1, stored}, {0, 2, stored},
		},
		"expired producer": {{0, 7, notLeader}, {0, 8, deferred}, {0, 7, stored}, {0, 8, stored}},
		"known producer":   {{0, 0, stored}, {0, 1, notLeader}, {0, 2, deferred}, {0, 1, stored}, {0, 2, stored}},
		"new epoch":        {{0, 0, stored}, {1, 0, notLeader}, {1, 1, deferred}, {1, 0, stored}, {1, 1, stored}},
		"fenced epoch":     {{1, 0, stored}, {0, 4, notLeader}, {0, 5, protocol.ErrInvalidProducerEpoch}},
		"abandoned batch":  {{0, 0, stored}, {0, 1, notLeader}, {0, 2, deferred}, {0, 2, outOfOrder}},
		"client that never retries": {
			{0, 0, notLeader}, {0, 1, deferred}, {0, 2, deferred}, {0, 3, deferred}, {0, 4, deferred}, {0, 5, stored},
		},
		"two refusals": {
			{0, 0, notLeader}, {0, 1, deferred}, {0, 0, notLeader}, {0, 1, deferred}, {0, 0, stored}, {0, 1, stored},
		},
		"refused retry of a stored batch": {{0, 0, stored}, {0, 0, notLeader}, {0, 1, stored}},
		"no refusal":                      {{0, 7, stored}, {0, 9, outOfOrder}, {0, 10, outOfOrder}},
	}
	for name, steps := range tests {
		// The clock stands still, so the follower never counts as silent.
		synctest.Test(t, func(t *testing.T) {
			w := newDataWorld(t)
			id := w.Topic("t", 1, 1, 1, 2)
			w.Append("t", 1)
			conn := &server.Conn{Listener: "PLAINTEXT"}
			onOneConnection := func(ctx context.Context, req *server.Request) server.Answer {
				req.Conn = conn
				return w.produce.Handle(ctx, req)
			}
			for i, s := range steps {
				if s.want == notLeader {
					w.Lead(id, 2)
				}
				b := datatest.BuiltBatch(1, batch.Options{Producer: &batch.Producer{ID: 7, Epoch: s.epoch, BaseSequence: s.sequence}})
				resp := w.Call(onOneConnection, produceRequest(9, acksOne, "t", b)).(*kmsg.ProduceResponse)
				if got := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); got != s.want {
					t.Fatalf("%s: step %d, sequence %d: got %v, want %v", name, i, s.sequence, got, s.want)
				}
				if s.want == notLeader {
					w.Lead(id, 1)
				}
			}
		})
	}
}
