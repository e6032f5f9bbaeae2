package main

import (
	"errors"
	"time"
)

const followerMinBytes = "replica.fetch.min.bytes=65536"

func (m *manyCores) idle(build *target) ([]metric, error) {
	tg, err := m.startNodes(build, setup{nodes: 1})
	if err != nil {
		return nil, err
	}
	return measureIdle(tg)
}

func measureIdle(tg *target) ([]metric, error) {
	time.Sleep(time.Second) // the work of the start ends meanwhile
	before, meter := tg.pids.wakeUps(), startMeter(tg.pids)
	time.Sleep(4 * time.Second)
	u, err := meter.stop()
	return []metric{
		{"server CPU %", valueOf(u.common(), "server CPU %")},
		{"wake-ups/s", float64(tg.pids.wakeUps()-before) / u.wall.Seconds()},
	}, err
}

func (m *manyCores) minBytes(build *target) ([]metric, error) {
	usual, err := m.trickleCPU(build)
	if err != nil {
		return nil, err
	}
	tuned, err := m.trickleCPU(build, followerMinBytes)
	return ratioOf("server CPU %", "the default", tuned, usual), err
}

// trickleCPU returns the CPU share of three nodes that get five small records a second.
func (m *manyCores) trickleCPU(build *target, settings ...string) (_ float64, err error) {
	defer func() { err = errors.Join(err, m.discardServers()) }()
	tg, t, err := m.startWithTopic(build, setup{nodes: 3, settings: settings}, 1)
	if err != nil {
		return 0, err
	}
	// With acks=all, each record would wait for the end of the followers' fetches, which lowers the rate.
	load := produceLoad{topic: t, acks: 1, connections: 1, inflight: 1, duration: 3 * time.Second, timeout: suiteTimeout}
	load.batch, load.records = fullBatch(0, 100)
	load.rate = float64(5 * len(load.batch))
	time.Sleep(500 * time.Millisecond) // the followers start meanwhile
	meter := startMeter(tg.pids)
	if _, err := load.run(); err != nil {
		return 0, err
	}
	u, err := meter.stop()
	return valueOf(u.common(), "server CPU %"), err
}
