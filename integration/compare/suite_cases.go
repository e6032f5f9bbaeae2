package main

import (
	"errors"
	"fmt"
	"time"
)

// suiteCase is one load of the published tables.
type suiteCase struct {
	name       string
	setup      *setup
	floor, tls bool
	run        runFunc
	close      func() error // optional
	duration   time.Duration
	// Kafka runs the load for at least warmup, and until the metric cost is flat.
	warmup time.Duration
	cost   string
	// measures are the published metrics.
	measures []measure
}

// measure is a published metric.
type measure struct {
	metric, label string
	higher        bool // is better
	// The targets, 0 for none: klamm's ratio to Kafka and to the floor, and its own value.
	toKafka, toFloor, own float64
}

const cpuPerGiB = "server CPU-s/GiB"

func throughput(toKafka float64) measure {
	return measure{metric: "MiB/s", label: "MiB/s", higher: true, toKafka: toKafka}
}

func cpu(toKafka, toFloor float64) measure {
	return measure{metric: cpuPerGiB, label: "CPU-s/GiB", toKafka: toKafka, toFloor: toFloor}
}

func ackLatency(toFloor float64) measure {
	return measure{metric: "ack p99 ms", label: "ack p99, ms", toFloor: toFloor}
}

var endToEnd = measure{metric: "end-to-end p99 ms", label: "end-to-end p99, ms"}

func (s *suite) cases() []suiteCase {
	one := &setup{nodes: 1, tls: true, floor: true, warmup: time.Minute}
	three := &setup{nodes: 3, warmup: 4 * time.Minute}
	cases := []suiteCase{
		producing("Produce, 16 KiB batches", one, 16<<10, false, throughput(0), cpu(0, 1.2), ackLatency(1.5)).withFloor(),
		producing("Produce, 1 MiB batches", one, 1<<20, false, throughput(0), cpu(0, 1.2)).withFloor(),
		fetching("Fetch", one, 4, cpu(0, 1.2)).withFloor(),
	}
	for _, codec := range []string{"lz4", "snappy", "zstd", "gzip"} {
		m := measure{metric: "server CPU ms", label: "CPU, ms", toKafka: 0.5}
		if codec == "gzip" {
			m.toKafka = 0.8
		}
		cases = append(cases, suiteCase{
			name: "JSON from kcat, " + codec, setup: one, run: compressedLoad{s.jsonFile(), codec}.run,
			warmup: 15 * time.Second, cost: m.metric, measures: []measure{m},
		})
	}
	transactions := txnLoad{producers: 10, partitions: 6, replication: 3, touched: 3, records: 2, record: 100, timeout: suiteTimeout}
	return append(cases,
		producing("TLS, produce, 16 KiB batches", one, 16<<10, false, throughput(0), cpu(0, 0)).withTLS(),
		producing("TLS, produce, 1 MiB batches", one, 1<<20, false, throughput(0), cpu(0, 0)).withTLS(),
		fetching("TLS, fetch", one, 1, cpu(0, 0)).withTLS(),
		suiteCase{
			name: "Ten consumers at the tail", setup: one, run: liveTraffic(10).run, duration: 3 * time.Second,
			warmup: 15 * time.Second, cost: cpuPerGiB, measures: []measure{endToEnd, cpu(0, 0)},
		},
		lagging(one),
		producing("RF 3, 16 KiB batches", three, 16<<10, false, throughput(5), cpu(0.17, 0), ackLatency(0)),
		producing("RF 3, 16 KiB batches, idempotent", three, 16<<10, true, throughput(0), cpu(0, 0)),
		producing("RF 3, 1 MiB batches", three, 1<<20, false, throughput(2), cpu(0.35, 0), ackLatency(0),
			measure{metric: "peak RSS MiB", label: "RSS of all nodes, MiB"}),
		suiteCase{
			name: "RF 3, ten transactional producers", setup: three, run: transactions.run, duration: 3 * time.Second,
			warmup: time.Minute, cost: "server CPU ms each",
			measures: []measure{{metric: "transactions/s", label: "transactions/s", higher: true}, {metric: "visible p50 ms", label: "commit to visible, ms"}},
		},
		outage("Leader frozen", three, "leader", true, 2500),
		outage("Active controller frozen", three, "controller", true, 4000),
		outage("Leader killed", three, "leader", false, 0),
		suiteCase{name: "Restart of an empty node", setup: &setup{nodes: 1}, run: restart, measures: []measure{
			{metric: "first acked record ms", label: "first acknowledged record, ms", own: 100},
			{metric: "idle RSS MiB", label: "idle RSS, MiB", own: 30},
		}},
	)
}

func (c suiteCase) withFloor() suiteCase { c.floor = true; return c }
func (c suiteCase) withTLS() suiteCase   { c.tls = true; return c }

func saturating(replication, batch int, idempotent bool) produceCase {
	p := produceCase{partitions: 6, replication: replication, produceLoad: produceLoad{
		acks: -1, idempotent: idempotent, connections: 3, inflight: 5, volume: 2 << 30, timeout: suiteTimeout,
	}}
	p.batch, p.records = fullBatch(batch, 1<<10)
	return p
}

func producing(name string, on *setup, batch int, idempotent bool, measures ...measure) suiteCase {
	p := saturating(on.nodes, batch, idempotent)
	return suiteCase{
		name: name, setup: on, run: p.run, duration: time.Duration(1+on.nodes) * time.Second,
		warmup: 15 * time.Second, cost: cpuPerGiB, measures: measures,
	}
}

func backlog(connections, passes int) *fetchLoad {
	l := &fetchLoad{partitions: 6, connections: connections, replication: 1, passes: passes, maxBytes: 1 << 20, volume: 1 << 30, timeout: suiteTimeout}
	l.batch, l.records = fullBatch(16<<10, 1<<10)
	return l
}

func fetching(name string, on *setup, passes int, cost measure) suiteCase {
	l := backlog(3, passes)
	return suiteCase{name: name, setup: on, run: l.run, close: l.close, warmup: 25 * time.Second, cost: cpuPerGiB, measures: []measure{throughput(0), cost}}
}

func liveTraffic(consumers int) tailLoad {
	l := tailLoad{partitions: 6, connections: 1, replication: 1, consumers: consumers, maxBytes: 1 << 20, acks: -1, rate: 5 << 20, timeout: suiteTimeout}
	l.batch, l.records = fullBatch(16<<10, 1<<10)
	return l
}

func lagging(on *setup) suiteCase {
	l := laggingLoad{live: liveTraffic(1), backlog: backlog(1, 1)}
	return suiteCase{
		name: "A consumer reads from disk beside live traffic", setup: on, run: l.run, close: l.backlog.close, duration: 3 * time.Second,
		warmup: 15 * time.Second, cost: cpuPerGiB,
		measures: []measure{{metric: "lagging MiB/s", label: "its MiB/s", higher: true}, endToEnd},
	}
}

// outage freezes or kills a node while a producer writes with acks=all.
func outage(name string, on *setup, victim string, freeze bool, targetMs float64) suiteCase {
	run := func(tg *target, _ time.Duration) ([]metric, error) {
		fail, restore := tg.command("kill-node", "{{.Node}}"), tg.command("start-node", "{{.Node}}")
		if freeze {
			pid := fmt.Sprintf(`"$(cat '%s/node{{.Node}}/pid')"`, tg.dir)
			fail, restore = mustCommand("kill -STOP "+pid), mustCommand("kill -CONT "+pid)
		}
		f := &failover{
			boot: tg.boot, kill: fail, restart: restore, victim: victim, rf: 3, minISR: 2,
			steady: 2 * time.Second, maxWait: 2 * suiteTimeout, attempt: 150 * time.Millisecond,
		}
		figures, missing, err := f.run()
		if missing > 0 {
			err = errors.Join(err, fmt.Errorf("%d acknowledged records are missing", missing))
		}
		return figures, err
	}
	return suiteCase{name: name, setup: on, run: run, measures: []measure{{metric: "produce gap after kill ms", label: "produce outage, ms", own: targetMs}}}
}

// restart measures the start of a single node after a clean shutdown.
func restart(tg *target, _ time.Duration) ([]metric, error) {
	s := starter{cmd: tg.command("start-node", "1"), stop: tg.command("kill-node", "1 TERM"), boot: tg.boot, idle: time.Second, timeout: suiteTimeout}
	if err := s.stop.run(nil); err != nil {
		return nil, err
	}
	return s.once(nil)
}

// command returns a call of the target's launcher.
func (tg *target) command(verb, args string) *commandTemplate {
	return mustCommand(fmt.Sprintf("%s %s '%s' %s", tg.launcher(), verb, tg.dir, args))
}

func mustCommand(text string) *commandTemplate {
	c := new(commandTemplate)
	if err := c.Set(text); err != nil {
		panic(err)
	}
	return c
}
