package main

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/integration/internal/crowd"
)

const (
	// The slow disk takes two thirds of what is written.
	slowDiskRate, slowDiskDirtyBytes, slowDiskLoad = 2 << 20, 64 << 20, 3 << 20
	// exitTime lets a node end whose shutdown has waited for the disk.
	exitTime   = 5 * time.Second
	stallLimit = 2 * time.Second
)

var (
	longestDelay = measure{metric: "end-to-end max ms", label: "longest delay, ms"}
	stallCount   = measure{metric: "stalls", label: "stalls over 2 s", withoutRatio: true}
	nodeExits    = measure{metric: "exits", label: "nodes that exit", withoutRatio: true}
	stalledShare = measure{metric: "stalled %", label: "% of the records in a stall", withoutRatio: true}
)

// sickGroup has a broker that is half alive, and that does not run the active controller.
// The manual gives its figures as results at default settings, so this group adds no setting. The suite
// itself gives both servers their listeners and log.segment.delete.delay.ms=100.
func (s *suite) sickGroup(d *driver) caseGroup {
	on := withStandIn(&setup{nodes: 3, ownDisks: true, gated: true, warmup: s.warmup / 4})
	g := clientGroup("sick", d)
	load := clientLoad{driver: d, topics: g.topics, producers: 1, rate: modestRate}
	g.outages, g.cases = true, []suiteCase{
		{name: "Followers cannot reach a leader for 25 s", setup: on, run: load.withUnreachableLeader, duration: 25 * time.Second, measures: []measure{longestDelay}},
		{name: "One slow disk for five minutes", setup: on, run: load.withSlowDisk, duration: 5 * time.Minute, measures: []measure{stallCount, stalledShare, longestDelay, nodeExits}},
	}
	return g
}

func (l clientLoad) withUnreachableLeader(tg *target, duration time.Duration) ([]metric, error) {
	controller, err := tg.activeController()
	if err != nil {
		return nil, err
	}
	victim := tg.gates[controller%3]
	return l.during(tg, controller, func() error {
		victim.Lock()
		defer victim.Unlock()
		time.Sleep(duration)
		return nil
	})
}

// withOneFollower chooses a broker other than the active controller, and returns a target on whose new topics that
// broker only follows.
func (tg *target) withOneFollower(controller int32) (follower int32, placed *target) {
	follower, placed = controller%3+1, new(*tg)
	leaders := []int32{controller, follower%3 + 1}
	placed.replicasOf = func(p int32) []int32 { return []int32{leaders[p%2], leaders[1-p%2], follower} }
	return follower, placed
}

// withSlowDisk measures partitions that the slow broker only follows.
func (l clientLoad) withSlowDisk(tg *target, duration time.Duration) ([]metric, error) {
	const batchBytes = 32 << 10
	controller, err := tg.activeController()
	if err != nil {
		return nil, err
	}
	victim, placed := tg.withOneFollower(controller)
	t, remove, err := makeTopic(placed, 1, 3, suiteTimeout)
	if err != nil {
		return nil, err
	}
	bulk := crowd.Producers{
		Address: t.leaders[0], Topic: t.name, Partitions: []int32{0}, Connections: 1, InFlight: 1,
		BatchBytes: batchBytes, Interval: time.Second * batchBytes / slowDiskLoad, Timeout: suiteTimeout,
	}
	exits := 0
	figures, err := l.during(placed, controller, func() error {
		disk := tg.disks[victim-1]
		if err := disk.Throttle(slowDiskRate, slowDiskDirtyBytes); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), duration)
		defer cancel()
		bulk.Run(ctx, new(atomic.Int64))
		if err := disk.Throttle(0, 0); err != nil {
			return err
		}
		time.Sleep(exitTime)
		if len(listeners(tg.boot[victim-1:victim])) > 0 {
			return nil
		}
		exits++
		return tg.command("start-node", "{{.Node}}").run(map[string]any{"Node": victim})
	})
	return append(figures, metric{nodeExits.metric, float64(exits)}), errors.Join(err, remove())
}

// during sends records while a fault lasts, and then waits until no broker is evicted.
func (l clientLoad) during(tg *target, survivor int32, fault func() error) ([]metric, error) {
	delays, err := l.delaysDuring(tg, survivor, fault)
	if err != nil {
		return nil, err
	}
	return stallsOf(delays, l.rate), nil
}

func (l clientLoad) delaysDuring(tg *target, survivor int32, fault func() error) ([]time.Duration, error) {
	t, err := l.open(tg)
	if err != nil {
		return nil, err
	}
	if err := l.driver.send(l.rate, fault); err != nil {
		return nil, err
	}
	delays, err := l.driver.delaysInOrder()
	if err != nil {
		return nil, err
	}
	if _, err := l.driver.call("close"); err != nil {
		return nil, err
	}
	for node := range int32(3) {
		if err := awaitISRs(tg.boot[survivor-1], t.name, clientPartitions, node+1, true); err != nil {
			return nil, err
		}
	}
	return delays, l.topics.remove(tg.name)
}

// stallsOf takes the delays of records at a fixed rate. A stall ends once no record has been late for stallLimit.
func stallsOf(delays []time.Duration, rate int) []metric {
	stalls, late, last := 0, 0, 0
	for i, delay := range delays {
		if delay <= stallLimit {
			continue
		}
		if late == 0 || i-last > rate*int(stallLimit.Seconds()) {
			stalls++
		}
		late, last = late+1, i
	}
	return []metric{
		{stallCount.metric, float64(stalls)},
		{stalledShare.metric, 100 * float64(late) / float64(len(delays))},
		{"last stall at s", float64(last) / float64(rate)},
		{longestDelay.metric, float64(slices.Max(delays).Milliseconds())},
	}
}
