package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/cgroup"
	"github.com/klamm/klamm/integration/internal/crowd"
	"github.com/klamm/klamm/internal/base/wait"
)

// maxRecovery is how long the nodes keep their limits after an overload, if the service does not return.
const maxRecovery = 30 * time.Second

var (
	acknowledgedShare = measure{metric: "acknowledged %", label: "% of the application's records acknowledged", higher: true, withoutRatio: true}
	longestWait       = measure{metric: "longest wait ms", label: "longest wait of the application, ms"}
	recoveryTime      = measure{metric: "recovery s", label: "time until normal service, s", withoutRatio: true}
	fencings          = measure{metric: "fencings", label: "fencings", withoutRatio: true}
	isrShrinks        = measure{metric: "ISR shrinks", label: "ISR shrinks", withoutRatio: true}
)

// An overloadFunc runs a load and returns its figures. It fails if the load's clients ran short of a resource.
type overloadFunc func() ([]metric, error)

// besideApplication gives each of the first nodes a limit, and runs an overload beside a steady application.
// It returns the figures of both, once the cluster has recovered.
func besideApplication(tg *target, limit cgroup.Limit, nodes int, overload overloadFunc) (_ []metric, err error) {
	const partitions = 3
	t, remove, err := makeTopic(tg, partitions, 3, suiteTimeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	producer, err := kgo.NewClient(append(slices.Clone(crowd.ApplicationOptions), kgo.SeedBrokers(tg.boot...))...)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	starting, cancel := context.WithTimeout(context.Background(), suiteTimeout)
	defer cancel()
	app, err := crowd.StartApplication(starting, producer, t.name, partitions)
	if err != nil {
		return nil, err
	}
	defer app.Stop()

	var figures []metric
	var overloadErr error
	stopWatching := watchMembership(tg, t.name)
	err = limited(tg.pids[:nodes], limit, func() {
		before := app.Progress()
		figures, overloadErr = overload()
		after := app.Progress()
		recovering, cancel := context.WithTimeout(context.Background(), maxRecovery)
		defer cancel()
		recovery, _ := app.AwaitNormalService(recovering)
		share := 100 * float64(len(after.Acknowledged)-len(before.Acknowledged)) / float64(after.Sent-before.Sent)
		figures = append(figures, metric{acknowledgedShare.metric, share}, metric{recoveryTime.metric, recovery.Seconds()})
	})
	err = errors.Join(err, overloadErr, awaitWholeISRs(tg, t))
	return slices.Concat(figures, stopWatching(), []metric{{longestWait.metric, float64(app.Progress().LongestWait.Milliseconds())}}), err
}

// limited gives each process a cgroup of its own while a function runs.
func limited(pids procs, limit cgroup.Limit, run func()) (err error) {
	for _, pid := range pids {
		group, newErr := cgroup.New(limit)
		if newErr != nil {
			return newErr
		}
		defer func() { err = errors.Join(err, group.Close()) }()
		if err := group.Add(pid); err != nil {
			return err
		}
	}
	run()
	return nil
}

// awaitWholeISRs keeps the damage of one overload out of the next.
func awaitWholeISRs(tg *target, t *topic) (err error) {
	for end := time.Now().Add(3 * suiteTimeout); time.Now().Before(end); time.Sleep(time.Second) {
		var c *conn
		if c, err = dialAny(tg.boot, suiteTimeout); err != nil {
			continue
		}
		_, err = c.ready(t.name, len(t.leaders), len(tg.boot))
		c.Close()
		if err == nil {
			break
		}
	}
	return err
}

// watchMembership asks the last node five times a second, and counts how often it lists fewer brokers, or
// fewer in-sync replicas of a topic. It misses what happens while that node does not respond.
func watchMembership(tg *target, topic string) (stop func() []metric) {
	ctx, cancel := context.WithCancel(context.Background())
	var fenced, shrunk int
	var watcher sync.WaitGroup
	watcher.Go(func() {
		var c *conn
		brokers, inSync := 0, 0
		for wait.Sleep(ctx, 200*time.Millisecond) {
			if c == nil {
				c, _ = dial(tg.boot[len(tg.boot)-1], calibration) // The next turn tries again.
				continue
			}
			m, err := c.metadata(topic)
			if err != nil {
				c.Close()
				c = nil
				continue
			}
			replicas := 0
			for _, p := range m.Topics[0].Partitions {
				replicas += len(p.ISR)
			}
			fenced, shrunk = fenced+max(brokers-len(m.Brokers), 0), shrunk+max(inSync-replicas, 0)
			brokers, inSync = len(m.Brokers), replicas
		}
		if c != nil {
			c.Close()
		}
	})
	return func() []metric {
		cancel()
		watcher.Wait()
		return []metric{{fencings.metric, float64(fenced)}, {isrShrinks.metric, float64(shrunk)}}
	}
}
