package controller

import (
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestAnInactiveControllerEndsItsRecovery(t *testing.T) {
	incarnation := protocol.NewUUID()
	for name, test := range map[string]struct{ insufficient, sufficient record.Record }{
		"once another has skipped producer IDs": {
			&record.ProducerIDs{NextProducerID: 1<<32 + 1000}, &record.ProducerIDs{NextProducerID: 2 << 32},
		},
		"once it has caught up with a cluster without a store": {
			&record.RegisterController{ControllerID: 1, IncarnationID: protocol.NewUUID()},
			&record.RegisterController{ControllerID: 1, IncarnationID: incarnation},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine()
			apply := func(r record.Record) (*metadata.Delta, *metadata.Image) {
				delta := imagetest.Delta(t, m.Image(), r)
				m.image.Store(delta.Apply(m.Image().Offset()+1, 1, 0))
				return delta, m.Image()
			}
			apply(&record.ProducerIDs{NextProducerID: 1 << 32}) // an earlier recovery

			cfg, calls := testConfig(), 0
			cfg.Registration = &kmsg.ControllerRegistrationRequest{ControllerID: 1, IncarnationID: incarnation}
			cfg.Recovered = func() error { calls++; return nil }
			c := New(cfg, nil, m, zerolog.Nop())
			if c.Publish(apply(test.insufficient)); calls != 0 {
				t.Fatal("the recovery has ended early")
			}
			c.Publish(apply(test.sufficient))
			c.Publish(apply(test.sufficient))
			if calls != 1 {
				t.Errorf("Recovered was called %d times, want once", calls)
			}
		})
	}
}
