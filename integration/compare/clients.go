package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	clientPartitions = 200
	cpuPerRecord     = "server CPU µs/record"
	// modestRate is a number of records a second that Kafka sustains on two cores.
	modestRate = 200
	// maxTopicRecords bounds the disk space: a topic with more records is replaced.
	maxTopicRecords = 500_000
)

// clientTopics holds a topic for each target's name. Runs share it, because it takes seconds to create.
type clientTopics map[string]*clientTopic

type clientTopic struct {
	name    string
	records int64
	remove  func() error
}

func (ts clientTopics) on(tg *target, partitions int) (*clientTopic, error) {
	if t := ts[tg.name]; t != nil {
		return t, nil
	}
	t, remove, err := makeTopic(tg, partitions, 3, suiteTimeout)
	if err != nil {
		return nil, err
	}
	ts[tg.name] = &clientTopic{name: t.name, remove: remove}
	return ts[tg.name], nil
}

func (ts clientTopics) remove(target string) error {
	defer delete(ts, target)
	return ts[target].remove()
}

func (ts clientTopics) close() (err error) {
	for target := range ts {
		err = errors.Join(err, ts.remove(target))
	}
	return err
}

// clientLoad has clients produce and consume records with random keys.
type clientLoad struct {
	driver    *driver
	topics    clientTopics
	producers int
	rate      int // records a second of all producers together; 0 saturates
	// production selects the clients of production.go.
	production bool
}

func lasting(d time.Duration) func() error {
	return func() error { time.Sleep(d); return nil }
}

// open creates the clients, and runs them unmeasured, so that they have their connections and sessions.
func (l clientLoad) open(tg *target) (*clientTopic, error) {
	partitions := clientPartitions
	if l.production {
		partitions = productionPartitions
	}
	t, err := l.topics.on(tg, partitions)
	if err != nil {
		return nil, err
	}
	command := fmt.Sprintf("open %s %s %d %d", strings.Join(tg.boot, ","), t.name, partitions, l.producers)
	if l.production {
		command = fmt.Sprintf("open-production %s %s %d", filepath.Join(tg.dir, clientConfigFile), t.name, productionGroups)
	}
	if _, err := l.driver.call(command); err != nil {
		return nil, err
	}
	rate := cmp.Or(l.rate, modestRate)
	if t.records == 0 { // The first write to a partition costs more, so it must happen here.
		rate = max(rate, 10*partitions)
	}
	if err := l.driver.send(rate, lasting(time.Second)); err != nil {
		return nil, err
	}
	_, err = l.driver.delays()
	return t, err
}

// finish closes the clients, and returns the delays of the last send.
func (l clientLoad) finish() (*histogram, error) {
	delays, err := l.driver.delays()
	if err == nil {
		_, err = l.driver.call("close")
	}
	return delays, err
}

func (l clientLoad) run(tg *target, duration time.Duration) ([]metric, error) {
	t, err := l.open(tg)
	if err != nil {
		return nil, err
	}
	clients := procs{l.driver.cmd.Process.Pid}
	before, beforeErr := clients.cpu()
	m := startMeter(tg.pids)
	sendErr := l.driver.send(l.rate, lasting(duration))
	u, meterErr := m.stop()
	after, afterErr := clients.cpu()
	if err := cmp.Or(sendErr, meterErr, beforeErr, afterErr); err != nil {
		return nil, err
	}
	u.own += after - before
	delays, err := l.finish()
	if err != nil {
		return nil, err
	}
	if t.records += delays.n; t.records > maxTopicRecords {
		err = l.topics.remove(tg.name)
	}
	return slices.Concat([]metric{
		{"records/s", float64(delays.n) / u.wall.Seconds()},
		{cpuPerRecord, float64(u.server.Microseconds()) / float64(delays.n)},
	}, latencies("end-to-end", delays), u.common()), err
}
