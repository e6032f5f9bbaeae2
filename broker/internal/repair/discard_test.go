package repair

import (
	"context"
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

func TestDiscardGivesUpOnlyWhatNoReplicaSupplies(t *testing.T) {
	for name, c := range map[string]struct {
		prepare  func(*broker, *logreport.Damage)
		refused  bool
		repaired int64
	}{
		"the other replica has them": {prepare: func(*broker, *logreport.Damage) {}, repaired: 1},
		"it ends before them":        {prepare: func(b *broker, _ *logreport.Damage) { b.batches = b.batches[:1] }},
		"it does not respond":        {prepare: func(b *broker, _ *logreport.Damage) { b.peerErr = protocol.ErrBrokerNotAvailable }, refused: true},
		"the topic was created anew": {prepare: func(_ *broker, d *logreport.Damage) { d.TopicID = protocol.UUID{2}.String() }, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			runBroker(t, func(b *broker) {
				b.damage()
				lost := b.Damage()[0]
				c.prepare(b, &lost)
				err := b.Discard(b.t.Context(), lost)
				_, repaired := b.Stats()
				if (err != nil) != c.refused || (len(b.Damage()) > 0) != c.refused || repaired != c.repaired {
					b.t.Errorf("Discard returns %v, repairs %d ranges, and leaves %v", err, repaired, b.Damage())
				}
			})
		})
	}
}

func TestDiscardRecordsOneLossForABrokerThatItDoesNotAsk(t *testing.T) {
	for _, unasked := range [][]int32{nil, {2}} {
		runBroker(t, func(b *broker) {
			b.damage()
			b.batches = b.batches[:1]
			lost := b.Damage()[0]
			lost.WithoutBrokers = unasked
			cancelled, cancel := context.WithCancel(b.t.Context())
			cancel()
			if b.Discard(cancelled, lost) == nil {
				b.t.Fatal("a cancelled discard succeeds")
			}
			b.check(b.Discard(b.t.Context(), lost))
			losses, err := b.store.Losses()
			b.check(err)
			if len(losses) != len(unasked) || len(losses) > 0 && *losses[0].Loss.WithoutBroker != 2 {
				b.t.Errorf("without the brokers %v, the losses are %+v", unasked, losses)
			}
		})
	}
}
