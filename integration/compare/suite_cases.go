package main

import (
	"errors"
	"fmt"
	"time"
)

// caseGroup is one table of the page.
type caseGroup struct {
	name    string
	cases   []suiteCase
	outages bool // the cases restart nodes and take long, so they get fewer rounds
	curve   bool // the cases are steps of one load, and their latencies are plotted
	partial bool // some cases are not selected
	// A group with default clients has their driver and their topics.
	driver *driver
	topics clientTopics
}

// suiteCase is one load of the published tables.
type suiteCase struct {
	name         string
	setup        *setup
	floor, tls   bool
	stopsServer  bool // a run leaves its server stopped, so that no other server disturbs the next
	run          runFunc
	close        func() error // optional
	duration     time.Duration
	offered      int           // the load's fixed rate, if it has one
	rateMetric   string        // the metric that shows the rate; empty for records a second
	leadIn       time.Duration // the length of an unmeasured run on each server
	topicConfigs map[string]string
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
	latency       bool // it counts only while the server keeps up
	withoutRatio  bool // the ratio would say more of the machine than of the servers
}

const (
	cpuPerGiB = "server CPU-s/GiB"
	leadIn    = 2 * time.Second
)

var (
	throughput = measure{metric: "MiB/s", label: "MiB/s", higher: true}
	byteCost   = measure{metric: cpuPerGiB, label: "CPU-s/GiB"}
	ackLatency = measure{metric: "ack p99 ms", label: "ack p99, ms", latency: true}
	endToEnd   = measure{metric: "end-to-end p99 ms", label: "end-to-end p99, ms", latency: true}

	endToEndMedian = measure{metric: "end-to-end p50 ms", label: "end-to-end p50, ms", latency: true}
)

// groups returns the cases in the order in which they run. Outages have their own clusters,
// because they need the default timeouts.
func (s *suite) groups() []caseGroup {
	one := &setup{nodes: 1, tls: true, floor: true, suspend: true, warmup: s.warmup / 4}
	three := &setup{nodes: 3, suspend: true, warmup: s.warmup}
	failing := withStandIn(&setup{nodes: 3, warmup: s.warmup / 4})
	java, librdkafka := &driver{name: "Java", build: buildJava}, &driver{name: "librdkafka", build: buildLibrdkafka}
	return []caseGroup{
		clientRates(three, java),
		clientRates(three, librdkafka),
		manyProducers(three, &driver{name: "franz-go", build: buildFranz}),
		flushing(three, java),
		{name: "replicated", cases: replicated(three)},
		flushingManyPartitions(&setup{nodes: 3, ownDisks: true, suspend: true, warmup: s.warmup}, java),
		production(&setup{nodes: 3, secured: true, suspend: true, warmup: s.warmup}, java),
		clientOutages(failing, java),
		clientOutages(failing, librdkafka),
		{name: "failover", outages: true, cases: []suiteCase{
			outage("Leader frozen", failing, "leader", nodeFrozen),
			outage("Active controller frozen", failing, "controller", nodeFrozen),
			outage("Leader killed", failing, "leader", nodeKilled),
		}},
		s.overloadGroup(),
		s.sickGroup(java),
		s.zoneGroup(java),
		s.distanceGroup(),
		{name: "floor", cases: []suiteCase{
			producing("Produce, 16 KiB batches", one, 16<<10, false, throughput, byteCost).withFloor(),
			paced("Produce, 16 KiB batches", one, 16<<10, 50).withFloor(),
			producing("Produce, 1 MiB batches", one, 1<<20, false, throughput, byteCost).withFloor(),
			fetching("Fetch", one, 4).withFloor(),
		}},
		{name: "controller", outages: true, cases: []suiteCase{controllerCase(s.partitions)}},
		{name: "single", cases: s.singleNode(one)},
		{name: "restart", outages: true, cases: []suiteCase{{name: "Restart of an empty node", setup: &setup{nodes: 1}, run: restart, stopsServer: true, measures: []measure{
			firstWrite, idleMemory,
		}}}},
		s.agedGroup(),
		s.agedOutageGroup(java),
	}
}

func replicated(three *setup) []suiteCase {
	return []suiteCase{
		producing("RF 3, 16 KiB batches", three, 16<<10, false, throughput, byteCost),
		paced("RF 3, 16 KiB batches", three, 16<<10, 10),
		producing("RF 3, 16 KiB batches, idempotent", three, 16<<10, true, throughput, byteCost),
		producing("RF 3, 1 MiB batches", three, 1<<20, false, throughput, byteCost, measure{metric: "peak RSS MiB", label: "RSS of all nodes, MiB"}),
		paced("RF 3, 1 MiB batches", three, 1<<20, 70),
		transacting(three, 0),
		transacting(three, 50),
	}
}

// transacting commits a number of transactions a second, or as many as it can for 0.
func transacting(on *setup, rate int) suiteCase {
	const rateMetric, costMetric = "transactions/s", "server CPU ms each"
	l := txnLoad{producers: 10, partitions: 6, replication: 3, touched: 3, records: 2, record: 100, rate: rate, timeout: suiteTimeout}
	c := suiteCase{
		name: "RF 3, ten transactional producers", setup: on, run: l.run, duration: 3 * time.Second, leadIn: leadIn,
		warmup: time.Minute, cost: costMetric,
		measures: []measure{{metric: rateMetric, label: rateMetric, higher: true}, {metric: costMetric, label: "CPU per transaction, ms"}},
	}
	if rate > 0 {
		c.name = fmt.Sprintf("RF 3, %d transactions/s", rate)
		c.offered, c.rateMetric, c.duration, c.warmup = rate, rateMetric, pacedDuration, 0
		c.measures = []measure{{metric: "visible p50 ms", label: "commit to visible, ms", latency: true}}
	}
	return c
}

func (s *suite) singleNode(one *setup) (cases []suiteCase) {
	for _, codec := range []string{"lz4", "snappy", "zstd", "gzip"} {
		m := measure{metric: "server CPU ms", label: "CPU, ms"}
		cases = append(cases, suiteCase{
			name: "JSON from kcat, " + codec, setup: one, run: compressedLoad{s.jsonFile(), codec}.run,
			warmup: 15 * time.Second, cost: m.metric, measures: []measure{m},
		})
	}
	return append(cases,
		producing("TLS, produce, 16 KiB batches", one, 16<<10, false, throughput, byteCost).withTLS(),
		producing("TLS, produce, 1 MiB batches", one, 1<<20, false, throughput, byteCost).withTLS(),
		fetching("TLS, fetch", one, 1).withTLS(),
		suiteCase{
			name: "Ten consumers at the tail", setup: one, run: liveTraffic(10).run, duration: 3 * time.Second, leadIn: leadIn,
			offered: liveMiBPerSecond, rateMetric: throughput.metric,
			warmup: 15 * time.Second, cost: cpuPerGiB, measures: []measure{endToEnd, byteCost},
		},
		lagging(one),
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

// withStandIn gives a setup whose first case is an outage a load that warms it up.
func withStandIn(on *setup) *setup {
	on.standIn = new(producing("", on, 16<<10, true))
	return on
}

func producing(name string, on *setup, batch int, idempotent bool, measures ...measure) suiteCase {
	p := saturating(on.nodes, batch, idempotent)
	return suiteCase{
		name: name, setup: on, run: p.run, duration: time.Duration(1+on.nodes) * time.Second, leadIn: leadIn,
		warmup: 15 * time.Second, cost: cpuPerGiB, measures: measures,
	}
}

// pacedDuration is the length of a run at a fixed rate.
const pacedDuration = 5 * time.Second

// paced offers every server the same MiB/s, which is about half of Kafka's highest rate. It follows
// the saturating case with the same batches, which has warmed Kafka up.
func paced(name string, on *setup, batch, mibPerSecond int) suiteCase {
	p := saturating(on.nodes, batch, false)
	p.rate = float64(mibPerSecond << 20)
	return suiteCase{
		name: fmt.Sprintf("%s at %d MiB/s", name, mibPerSecond), setup: on, run: p.run, duration: pacedDuration, leadIn: leadIn,
		offered: mibPerSecond, rateMetric: throughput.metric, measures: []measure{ackLatency},
	}
}

func backlog(connections, passes int) *fetchLoad {
	l := &fetchLoad{partitions: 6, connections: connections, replication: 1, passes: passes, maxBytes: 1 << 20, volume: 1 << 30, timeout: suiteTimeout}
	l.batch, l.records = fullBatch(16<<10, 1<<10)
	return l
}

func fetching(name string, on *setup, passes int) suiteCase {
	l := backlog(3, passes)
	return suiteCase{name: name, setup: on, run: l.run, close: l.close, warmup: 25 * time.Second, cost: cpuPerGiB, measures: []measure{throughput, byteCost}}
}

const liveMiBPerSecond = 5

func liveTraffic(consumers int) tailLoad {
	l := tailLoad{partitions: 6, connections: 1, replication: 1, consumers: consumers, maxBytes: 1 << 20, acks: -1, rate: liveMiBPerSecond << 20, timeout: suiteTimeout}
	l.batch, l.records = fullBatch(16<<10, 1<<10)
	return l
}

func lagging(on *setup) suiteCase {
	l := laggingLoad{live: liveTraffic(1), backlog: backlog(1, 1)}
	return suiteCase{
		name: "A consumer reads from disk beside live traffic", setup: on, run: l.run, close: l.backlog.close, duration: 3 * time.Second, leadIn: leadIn,
		offered: liveMiBPerSecond, rateMetric: throughput.metric, warmup: 15 * time.Second, cost: cpuPerGiB,
		measures: []measure{{metric: "lagging MiB/s", label: "its MiB/s", higher: true}, endToEnd},
	}
}

// outage freezes or kills a node while a producer writes with acks=all.
func outage(name string, on *setup, victim string, how fault) suiteCase {
	run := func(tg *target, _ time.Duration) ([]metric, error) {
		fail, restore := how.commands(tg)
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
	return suiteCase{name: name, setup: on, run: run, measures: []measure{{metric: "produce gap after kill ms", label: "produce outage, ms"}}}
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
	return mustCommand(fmt.Sprintf("env '%s' %s %s '%s' %s", tg.environment(), tg.launcher(), verb, tg.dir, args))
}

func mustCommand(text string) *commandTemplate {
	c := new(commandTemplate)
	if err := c.Set(text); err != nil {
		panic(err)
	}
	return c
}
