package main

import (
	"errors"
	"fmt"
	"time"
)

const (
	zoneBacklogBytes, zoneLinkRate = 275_000_000, 8_000_000
	zoneBacklogPartitions          = 12
)

var (
	// As in an outage, the delays count although a server falls behind, because they are the result.
	catchUpMedian = measure{metric: endToEndMedian.metric, label: endToEndMedian.label}
	catchUpP99    = measure{metric: endToEnd.metric, label: endToEnd.label}
	catchUpTime   = measure{metric: "catch-up s", label: "until all replicas are in sync, s"}
)

// zoneGroup has a broker that stands for a zone: it returns with a backlog, and has a narrow link to the leaders.
func (s *suite) zoneGroup(d *driver) caseGroup {
	on := withStandIn(&setup{nodes: 3, gated: true, warmup: s.warmup / 4})
	g := clientGroup("zone", d)
	load := clientLoad{driver: d, topics: g.topics, producers: 1, rate: modestRate}
	g.outages, g.cases = true, []suiteCase{{
		name: "A zone returns with a backlog", setup: on, run: load.whileAZoneReturns,
		measures: []measure{catchUpMedian, catchUpP99, catchUpTime},
	}}
	return g
}

func (l clientLoad) whileAZoneReturns(tg *target, _ time.Duration) (_ []metric, err error) {
	controller, err := tg.activeController()
	if err != nil {
		return nil, err
	}
	zone, placed := tg.withOneFollower(controller)
	live, err := l.topics.on(placed, clientPartitions)
	if err != nil {
		return nil, err
	}
	backlog, remove, err := makeTopic(placed, zoneBacklogPartitions, 3, suiteTimeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	survivor := tg.boot[controller-1]
	if err := fallBehind(tg, zone, survivor, backlog); err != nil {
		return nil, err
	}
	c, err := dial(survivor, suiteTimeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	link := newNarrowLink(zone, zoneLinkRate)
	for _, g := range tg.gates {
		g.narrow.Store(link)
	}

	var starting, catchingUp time.Duration
	delays, err := l.delaysDuring(placed, controller, func() error {
		began := time.Now()
		if err := startAndAwaitUnfencing(tg, c, backlog, zone); err != nil {
			return err
		}
		starting = time.Since(began)
		err := errors.Join(awaitISRs(survivor, backlog.name, zoneBacklogPartitions, zone, true), awaitISRs(survivor, live.name, clientPartitions, zone, true))
		catchingUp = time.Since(began) - starting
		return err
	})
	if err != nil {
		return nil, err
	}
	if least := time.Second * zoneBacklogBytes / zoneLinkRate; starting+catchingUp < least {
		return nil, fmt.Errorf("broker %d has caught up in less than %v, so its fetchers have bypassed the narrow link", zone, least)
	}
	// A JVM takes seconds to start, and the records of that time would flatter its median.
	h := new(histogram)
	for _, delay := range delays[min(int(starting.Seconds()*float64(l.rate)), len(delays)):] {
		h.add(delay)
	}
	return append(latencies("end-to-end", h), metric{catchUpTime.metric, catchingUp.Seconds()}), nil
}

// fallBehind stops a broker, and writes its backlog.
func fallBehind(tg *target, broker int32, survivor string, backlog *topic) error {
	if err := tg.command("kill-node", fmt.Sprint(broker, " TERM")).run(nil); err != nil {
		return err
	}
	if err := awaitISRs(survivor, backlog.name, zoneBacklogPartitions, broker, false); err != nil {
		return err
	}
	batch, records := fullBatch(256<<10, 1<<10)
	_, err := preload(backlog, batch, records, zoneBacklogBytes, suiteTimeout)
	return err
}
