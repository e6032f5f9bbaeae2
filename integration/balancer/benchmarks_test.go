//go:build integration

package balancer

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// These tests log measurements. They need a quiet machine, so none is parallel.

var (
	rounds      = flag.Int("rounds", 6, "of TestMeasureProduceDuringMoves, each without and with moves")
	roundLength = flag.Duration("round", 10*time.Second, "how long each half of a round takes")
)

// In each round, the balancer repairs a topic of broker 4 onto broker 3, with its default rate and interval.
// The brokers 1 to 3 lead the producer's partitions meanwhile.
func TestMeasureProduceDuringMoves(t *testing.T) {
	harness.Soak(t)
	const partitions, defaultRate = 12, 50_000_000
	w := newWorld(t, harness.StartLed(t, 4, append(small, "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100")...))
	w.Pause = 100 * time.Millisecond
	w.CreateOn("orders", slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, partitions/3)...)
	original, bytes := slices.Repeat([][]int32{{1, 2, 4}, {2, 1, 4}}, partitions/2), int(roundLength.Seconds()*defaultRate)
	w.CreateOn("moved", original...)
	w.fill("moved", partitions, bytes/partitions)
	producer := w.NewClient(kgo.DefaultProduceTopic("orders"))
	w.produceDuring(producer, func() { time.Sleep(time.Second) })

	// Broker 4 returns after its replicas have been replaced.
	nodelog.Expect(t, "renamed it to a stray directory")
	var without, during []time.Duration
	for round := range *rounds {
		w.Node(4).Stop()
		// Otherwise the kernel would write the earlier copies back during the half without moves.
		check.Output(t, "", "sync", "--file-system", w.Node(1).Data())
		idle := w.produceDuring(producer, func() { time.Sleep(*roundLength) })
		busy := w.produceDuring(producer, func() {
			w.configure(config.BalancerModeKey+"=repair", config.BalancerReplaceAfterKey+"=1000")
			w.awaitRepair(4)
		})
		t.Logf("round %d: p99 %v without moves, and %v while they copy %.0f MB/s", round+1, percentile(idle, 99), percentile(busy, 99),
			float64(bytes)/1e6/(time.Duration(len(busy))*recordGap).Seconds())
		without, during = append(without, idle...), append(during, busy...)

		w.configure(config.BalancerModeKey + "=off")
		w.Node(4).Restart()
		w.Move("moved", original...)
		w.AwaitISR("moved", 1, 2, 4)
	}
	check.Equal(t, "moves", int(w.moves()), *rounds*partitions)
	for _, p := range []int{50, 99} {
		a, b := percentile(without, p), percentile(during, p)
		t.Logf("all rounds: p%d %v without moves, and %v during them, which is %.2f times", p, a, b, float64(b)/float64(a))
	}
}

// recordGap makes 2,000 records a second.
const recordGap = 500 * time.Microsecond

// produceDuring writes incompressible records of 1,000 bytes at a steady rate, however long the responses take.
// It returns the time from when each was due until its acknowledgement.
func (w world) produceDuring(client *kgo.Client, do func()) (latencies []time.Duration) {
	w.T.Helper()
	ctx, cancel := context.WithCancel(w.T.Context())
	var pending sync.WaitGroup
	var mu sync.Mutex    // guards latencies
	defer pending.Wait() // also if do stops the test
	defer cancel()
	pending.Go(func() {
		for due := time.Now(); ctx.Err() == nil; due = due.Add(recordGap) {
			value := make([]byte, 1000)
			_, _ = rand.Read(value) // it never fails
			time.Sleep(time.Until(due))
			pending.Add(1)
			sent := due
			client.Produce(w.T.Context(), &kgo.Record{Key: value[:8], Value: value}, func(_ *kgo.Record, err error) {
				defer pending.Done()
				if err != nil {
					w.T.Errorf("produce: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				latencies = append(latencies, time.Since(sent))
			})
		}
	})
	do()
	cancel()
	pending.Wait()
	return latencies
}

func percentile(times []time.Duration, p int) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)*p/100].Round(10 * time.Microsecond)
}

// The planner checks the cluster when its settings change, and then at the default interval of 30 s.
// The delay ends just after the first of those checks, which is the worst case.
func TestMeasureFirstRepair(t *testing.T) {
	harness.Soak(t)
	const delay, margin = 3 * time.Second, 500 * time.Millisecond
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.Pause = 20 * time.Millisecond
	w.CreateOn("orders", []int32{4, 1, 2})
	w.Produce("orders", "a", "b")
	w.Node(4).Kill()
	w.AwaitISR("orders", 1, 2)
	fenced := time.Now()
	time.Sleep(delay - margin)
	w.configure(config.BalancerModeKey+"=repair", fmt.Sprint(config.BalancerReplaceAfterKey, "=", delay.Milliseconds()))
	w.Await("the repair", func() bool { return w.replicasOn(3) > 0 })
	t.Logf("the first repair started %v after the delay, which ended %v after a check", (time.Since(fenced) - delay).Round(10*time.Millisecond), margin)
	w.awaitRepair(4)
	w.MustHave("orders", []string{"a", "b"})
}
