package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/integration/internal/cgroup"
	"github.com/klamm/klamm/integration/internal/crowd"
)

const (
	// smallCores is the CPU limit of a node in most overloads.
	smallCores = 0.16
	// calibration is the length of the runs that warm a server up for a load, and that find its capacity.
	calibration = 5 * time.Second
)

var (
	loginShare     = measure{metric: "logins, % of the unloaded rate", label: "% of the unloaded rate of logins", higher: true, withoutRatio: true}
	loginCount     = measure{metric: "logins", label: "logins", higher: true, withoutRatio: true}
	successShare   = measure{metric: "successes, % of saturation", label: "% of the successes at saturation", higher: true, withoutRatio: true}
	impatientShare = measure{metric: "impatient successes, % of saturation", label: "the same with a timeout of 1.5 s", higher: true, withoutRatio: true}
	nodeWait       = measure{metric: "longest reconnect ms", label: "longest reconnect of a node, ms", withoutRatio: true}
	memoryGrowth   = measure{metric: "RSS growth MiB", label: "growth of the RSS, MiB"}
)

// overloadGroup has the loads of integration/overload. Its clusters have the default timeouts.
func (s *suite) overloadGroup() caseGroup {
	three := withStandIn(&setup{nodes: 3, secured: true, warmup: s.warmup / 4, settings: []string{"min.insync.replicas=2"}})
	// The nodes of largeHost count 64 cores, as in a container with a CPU request and no limit. Kafka ignores the variable.
	largeHost := *three
	largeHost.environment = []string{"GOMAXPROCS=64"}
	on := func(name string, run runFunc, duration time.Duration, measures ...measure) suiteCase {
		return suiteCase{name: name, setup: three, run: run, duration: duration, measures: measures}
	}
	return caseGroup{name: "overload", outages: true, cases: []suiteCase{
		on("3,000 logins", s.patientLogins, 30*time.Second, loginShare, fencings, longestWait, nodeWait, recoveryTime),
		on("2,000 logins with a timeout of 1 s", s.impatientLogins, 20*time.Second, loginCount, fencings, recoveryTime),
		on("1,000 producers with acks=1", flood, 20*time.Second, acknowledgedShare, isrShrinks, recoveryTime),
		on("Five times the saturating load", fiveTimesTheLoad, 15*time.Second, successShare, impatientShare, nodeWait, recoveryTime),
		{
			name: "3,000 logins with GOMAXPROCS=64", setup: &largeHost, run: s.patientLogins, duration: 30 * time.Second,
			measures: []measure{loginCount, fencings, longestWait, nodeWait},
		},
		{name: "1,000 slow consumers", setup: &setup{nodes: 1, tls: true}, tls: true, run: rssAtRest{}.slowConsumers, duration: 20 * time.Second, measures: []measure{memoryGrowth}},
	}}
}

// logins returns a few clients that log in again and again, with the secured listeners of the first nodes.
func (s *suite) logins(tg *target, nodes int) (crowd.Logins, error) {
	config, err := trusting(filepath.Join(s.dir, caFile))
	if err != nil {
		return crowd.Logins{}, err
	}
	// Kafka's JDK has no post-quantum key exchange, so this gives all servers the same work. Thousands
	// of those keys a second would also leave the clients short of CPU time.
	config.CurvePreferences = []tls.CurveID{tls.X25519}
	l := crowd.Logins{TLS: config, SASL: scram.Auth{User: clientUser, Pass: password}.AsSha256Mechanism(), Clients: 20, Timeout: 30 * time.Second, Repeats: true}
	for _, address := range tg.boot[:nodes] {
		l.Addresses = append(l.Addresses, fmt.Sprint("localhost:", portOf(address)+tlsPortOffset))
	}
	return l, nil
}

// loginRate returns the logins of a run, and their rate until the last of them.
func loginRate(l crowd.Logins, duration time.Duration) (logins int, perSecond float64, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), duration)
	defer cancel()
	var last time.Duration
	l.Shortage = new(crowd.Shortage)
	err := l.Shortage.Watch(func() { logins, last = l.Run(ctx) })
	if !l.Repeats && logins < l.Clients {
		last = duration
	}
	return logins, float64(logins) / max(last.Seconds(), 1), err
}

func (s *suite) patientLogins(tg *target, duration time.Duration) ([]metric, error) {
	l, err := s.logins(tg, 1)
	if err != nil {
		return nil, err
	}
	_, _, _ = loginRate(l, 2*calibration) // This only warms the server up.
	node := crowd.Node{Address: l.Addresses[0], TLS: l.TLS, SASL: scram.Auth{User: brokerUser, Pass: password}.AsSha256Mechanism()}
	return besideApplication(tg, cgroup.Cores(0.25), 1, func() ([]metric, error) {
		_, unloaded, err := loginRate(l, 2*calibration)
		if err != nil {
			return nil, err
		}
		l.Clients, l.Repeats = 3000, false
		var logins int
		var rate float64
		reconnect := node.ReconnectDuring(func() { logins, rate, err = loginRate(l, duration) })
		return []metric{
			{"unloaded logins/s", unloaded},
			{loginCount.metric, float64(logins)},
			{loginShare.metric, 100 * rate / max(unloaded, 1)},
			{nodeWait.metric, float64(reconnect.Milliseconds())},
		}, err
	})
}

func (s *suite) impatientLogins(tg *target, duration time.Duration) ([]metric, error) {
	l, err := s.logins(tg, len(tg.boot))
	if err != nil {
		return nil, err
	}
	_, _, _ = loginRate(l, calibration) // This only warms the servers up.
	l.Clients, l.Timeout, l.Repeats = 2000, time.Second, false
	return besideApplication(tg, cgroup.Cores(smallCores), len(tg.boot), func() ([]metric, error) {
		logins, _, err := loginRate(l, duration)
		return []metric{{loginCount.metric, float64(logins)}}, err
	})
}

// producersOfFirstNode creates a topic, and returns 50 producers that saturate the first node. It warms
// the server up with them.
func producersOfFirstNode(tg *target, batchBytes int) (p crowd.Producers, remove func() error, _ error) {
	t, remove, err := makeTopic(tg, 72, 3, suiteTimeout)
	if err != nil {
		return p, nil, err
	}
	p = crowd.Producers{Address: tg.boot[0], Topic: t.name, Connections: 50, InFlight: 1, BatchBytes: batchBytes, Timeout: 30 * time.Second}
	for partition, leader := range t.leaders {
		if portOf(leader) == portOf(p.Address) {
			p.Partitions = append(p.Partitions, int32(partition))
		}
	}
	_, _ = successRate(p, calibration) // A warm-up has no figures that a shortage could spoil.
	return p, remove, nil
}

// successRate counts the successes a second after the clients have started.
func successRate(p crowd.Producers, duration time.Duration) (float64, error) {
	const ramp = 3 * time.Second
	var successes atomic.Int64
	time.AfterFunc(ramp, func() { successes.Store(0) })
	ctx, cancel := context.WithTimeout(context.Background(), duration)
	defer cancel()
	p.Shortage = new(crowd.Shortage)
	err := p.Shortage.Watch(func() { p.Run(ctx, &successes) })
	return float64(successes.Load()) / (duration - ramp).Seconds(), err
}

func flood(tg *target, duration time.Duration) ([]metric, error) {
	p, remove, err := producersOfFirstNode(tg, 1<<10)
	if err != nil {
		return nil, err
	}
	p.Connections, p.InFlight = 1000, 5
	figures, err := besideApplication(tg, cgroup.Cores(smallCores), 1, func() ([]metric, error) {
		rate, err := successRate(p, duration)
		return []metric{{"batches/s", rate}}, err
	})
	return figures, errors.Join(err, remove())
}

// fiveTimesTheLoad finds how many clients saturate a node if each sends two batches a second, and then
// starts five times as many.
func fiveTimesTheLoad(tg *target, duration time.Duration) ([]metric, error) {
	const interval = 500 * time.Millisecond
	p, remove, err := producersOfFirstNode(tg, 16<<10)
	if err != nil {
		return nil, err
	}
	figures, err := besideApplication(tg, cgroup.Cores(smallCores), 1, func() ([]metric, error) {
		capacity, capacityErr := successRate(p, 2*calibration)
		clients := 1 + int(capacity*interval.Seconds())
		p.Connections, p.Interval = clients, interval
		saturated, saturatedErr := successRate(p, duration)
		p.Connections = 5 * clients
		patient, patientErr := successRate(p, duration)
		p.Timeout = 1500 * time.Millisecond
		var impatient float64
		var impatientErr error
		reconnect := crowd.Node{Address: p.Address}.ReconnectDuring(func() { impatient, impatientErr = successRate(p, duration) })
		return []metric{
			{"saturating requests/s", saturated},
			{successShare.metric, 100 * patient / max(saturated, 1)},
			{impatientShare.metric, 100 * impatient / max(saturated, 1)},
			{nodeWait.metric, float64(reconnect.Milliseconds())},
		}, errors.Join(capacityErr, saturatedErr, patientErr, impatientErr)
	})
	return figures, errors.Join(err, remove())
}

// rssAtRest has each target's RSS before its first run. A server keeps the memory of a run for a while, so a later
// run would seem to need little.
type rssAtRest map[string]int64

func (atRest rssAtRest) slowConsumers(tg *target, duration time.Duration) (_ []metric, err error) {
	slow := crowd.SlowConsumers{Address: tg.boot[0], Partitions: 200, TLS: clientTLS, Consumers: 1000}
	t, remove, err := makeTopic(tg, slow.Partitions, 1, suiteTimeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	slow.Topic = t.name
	if err := writeToEachPartition(tg, t, clientTLS, make([]byte, 70_000)); err != nil {
		return nil, err
	}
	before := cmp.Or(atRest[tg.name], tg.pids.rss())
	atRest[tg.name] = before
	ctx, cancel := context.WithCancel(context.Background())
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer cancel()
	var reading atomic.Int64
	consumers.Go(func() { slow.Run(ctx, duration/2, &reading) })
	time.Sleep(duration)
	return []metric{{"consumers that read", float64(reading.Load())}, {memoryGrowth.metric, float64(tg.pids.rss()-before) / (1 << 20)}}, nil
}

func writeToEachPartition(tg *target, t *topic, config *tls.Config, value []byte) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(tg.boot...), kgo.DialTLSConfig(config),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()
	var records []*kgo.Record
	for partition := range t.leaders {
		records = append(records, &kgo.Record{Topic: t.name, Partition: int32(partition), Value: value})
	}
	ctx, cancel := context.WithTimeout(context.Background(), suiteTimeout)
	defer cancel()
	return producer.ProduceSync(ctx, records...).FirstErr()
}
