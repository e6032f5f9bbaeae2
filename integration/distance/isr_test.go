//go:build integration

package distance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
)

// The leader is alone in the ISR, so its high watermark rises many times during each fetch. The long
// round trip keeps the pauses of a busy machine from helping the follower.
func TestDistantFollowerJoinsUnderSteadyWrites(t *testing.T) {
	t.Parallel()
	w := startTwoBrokers(t, 2*betweenContinents)
	w.create("restarted", 1, 1, 2)
	w.create("reassigned", 1, 1)
	w.create("acks-one", 1, 1, 2)
	w.Node(2).Stop()
	w.AwaitISR("restarted", 1)
	w.AwaitISR("acks-one", 1)
	checked := []*clustertest.Load{w.writeSteadily("restarted"), w.writeSteadily("reassigned")}
	w.writeSteadily("acks-one", acksOne...)

	w.Node(2).Restart()
	w.Move("reassigned", []int32{1, 2})
	for _, topic := range []string{"restarted", "reassigned", "acks-one"} {
		w.AwaitISR(topic, 1, 2)
	}
	for _, load := range checked {
		load.MustHaveEachOnce()
	}
}

// Below the minimum ISR the high watermark stands still, so the follower is at it from the start. If
// it joined then, it would leave and join again for as long as it copies one batch in each round trip.
func TestFollowerBelowTheMinimumISRJoinsOnlyWhenCaughtUp(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := startTwoBrokers(t, betweenRegions, "replica.lag.time.max.ms=2000", "replica.fetch.max.bytes=1")
	w.create("orders", 2, 1, 2)
	w.Node(2).Stop()
	w.AwaitISR("orders", 1)
	producer, values := w.NewClient(acksOne...), clustertest.Numbered("order", 200)
	for _, value := range values {
		check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	}

	w.Node(2).Restart()
	w.AwaitISR("orders", 1, 2)
	follower, leader := w.Logs(1, "orders")["orders-0"], w.Logs(0, "orders")["orders-0"]
	check.Equal(t, "the follower's bytes when it joins", len(follower), len(leader))
	w.MustHave("orders", values)
}

// The leader's log start offset rises during each fetch, so the follower never knows the current one.
func TestFollowerJoinsWhileTheLogStartRises(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		const retained = 1000 // records, which are many round trips of writes
		nodelog.Expect(t, "fetch offset is out of range")
		w := startTwoBrokers(t, hosts.RoundTrip)
		w.create("orders", 1, 1, 2)
		w.Node(2).Stop()
		w.AwaitISR("orders", 1)
		load := w.writeSteadily("orders")
		load.AwaitMore(retained)
		raiseLogStart := func() {
			req := requests.DeleteRecords("orders", 0, int64(load.Count()-retained))
			req.TimeoutMillis = 1 // the leader must not wait for the follower
			resp := harness.AskAt[*kmsg.DeleteRecordsResponse](w.World, 1, req)
			if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !errors.Is(err, kerr.RequestTimedOut) {
				check.NoError(t, err)
			}
		}
		raiseLogStart()

		w.Node(2).Launch()
		w.Pause = 10 * time.Millisecond
		w.Await("the follower to join", func() bool {
			raiseLogStart()
			return len(w.partition("orders").ISR) == 2
		})
		t.Logf("the follower has reset its log %d times", strings.Count(w.Node(2).Log(), "fetch offset is out of range"))
		acked := load.Stop()
		w.Node(1).Stop()
		w.AwaitISR("orders", 2)
		kept := acked[mirrortest.LogStart(w.World, "orders", 0):]
		if len(kept) < retained {
			t.Errorf("the follower has kept %d records, want at least %d", len(kept), retained)
		}
		w.MustHave("orders", kept)
	})
}
