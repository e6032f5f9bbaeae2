package broker

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestOnlyTheBrokersOwnFaultStopsTheClockOfItsFollowers(t *testing.T) {
	for name, tt := range map[string]struct {
		pingAges      []time.Duration // of brokers 2, 3 and so on
		pendingWrite  time.Duration
		slowWritesFor time.Duration
		isSuspended   bool
		wantFaultyFor time.Duration
	}{
		"no peer pings":                 {},
		"its only pinger is silent":     {pingAges: []time.Duration{9}},
		"one of two pingers is silent":  {pingAges: []time.Duration{9, 0}},
		"both pingers are silent":       {pingAges: []time.Duration{9, 3}, wantFaultyFor: 3},
		"two of four are silent":        {pingAges: []time.Duration{9, 0, 8, 0}},
		"three of four are silent":      {pingAges: []time.Duration{9, 0, 8, 7}, wantFaultyFor: 7},
		"evictions are suspended":       {pingAges: []time.Duration{9, 3}, isSuspended: true},
		"a few writes were slow":        {slowWritesFor: 2},
		"many writes were slow":         {slowWritesFor: 6, pendingWrite: 1, wantFaultyFor: 6},
		"a write hangs":                 {pingAges: []time.Duration{0, 0}, pendingWrite: 5, wantFaultyFor: 5},
		"a write hangs, and then a cut": {pingAges: []time.Duration{2, 2}, pendingWrite: 5, wantFaultyFor: 5},
	} {
		img, now := imageOfBrokers(t, 6), time.Now()
		if tt.isSuspended {
			rec := &record.Config{ResourceType: metadata.ResourceBroker, Name: config.EvictionsSuspendedKey, Value: new("true")}
			img = imagetest.Delta(t, img, rec).Apply(11, 1, 0)
		}
		m := newMonitor(&Config{NodeID: 1}, func() *metadata.Image { return img }, zerolog.Nop())
		for i, age := range tt.pingAges {
			m.pings.note(protocol.NodeID(i+2), now.Add(-age*time.Second))
		}
		for range tt.slowWritesFor * time.Second / pingInterval {
			m.diskDelay.add(time.Second)
		}
		m.disk.Store(&diskState{pendingWrite: tt.pendingWrite * time.Second})
		if got := now.Sub(m.healthyUntil(now)); got != tt.wantFaultyFor*time.Second {
			t.Errorf("%s: the fault began %v ago", name, got)
		}
	}
}
