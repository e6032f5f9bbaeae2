package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestHoldOfAnAwaitedFollowerGrowsWithTimeAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxWait = 500 * time.Millisecond
		var m Manager
		m.arrivals.expect([]step{{partition: &Partition{local: 1}, after: &metadata.Partition{Replicas: []protocol.NodeID{1, 2}}}})
		for _, want := range []time.Duration{5, 10, 20, 40, 80, 160, 320, 500} {
			var until time.Time
			for range 10 { // other partitions wake the fetch
				var leave func() bool
				until, leave = m.ParkForArrival(NewWaiter(0), 2, time.Now().Add(maxWait))
				leave()
			}
			if got := time.Until(until); got != want*time.Millisecond {
				t.Fatalf("the fetch is held for %v, want %d ms", got, want)
			}
			time.Sleep(time.Until(until))
		}
	})
}
