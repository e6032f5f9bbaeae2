package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

const groupCPUAbout = `Starts three nodes of an earlier release and three of this build, and measures in turn the CPU
time of all three per offset commit and per heartbeat. Each group has one member of the consumer
protocol, which repeats its request in a closed loop. Run it from the root of the repository.`

// groupCPU is one run of that comparison.
type groupCPU struct {
	common
	load     commitLoad
	duration time.Duration
	report   *report
}

func runGroupCPU(args []string) error {
	fs := flagSet("group-cpu", groupCPUAbout)
	g := groupCPU{load: commitLoad{partitions: 3, replication: 3, timeout: suiteTimeout}, report: newReport()}
	release := fs.String("release", "cd980a53", "the `commit` to compare with")
	port := fs.Int("port", klammPort, "the first of the 600 ports that the nodes may use")
	fs.IntVar(&g.load.groups, "groups", 200, "number of groups")
	fs.IntVar(&g.rounds, "rounds", 7, "rounds; in each, both builds run in turn")
	fs.DurationVar(&g.duration, "duration", 1500*time.Millisecond, "length of a run")
	fs.StringVar(&g.json, "json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	released, err := output("scripts/released", *release)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "compare")
	if err != nil {
		return err
	}
	var running servers
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(interrupted, func() { _ = running.close() }) // the current run then fails
	// The short interval only makes the members settle sooner.
	nodes := &setup{nodes: 3, settings: []string{"group.consumer.min.heartbeat.interval.ms=1000", "group.consumer.heartbeat.interval.ms=1000"}}
	err = running.start(dir, nodes, []contender{
		{*release, *port + releasePort - klammPort, filepath.Join(released, "bin", "klamm")},
		{name: "klamm", port: *port},
	})
	if err == nil {
		g.targets = running.running
		err = g.compare()
	}
	return g.report.finish(g.json, errors.Join(err, running.close(), os.RemoveAll(dir)))
}

// compare leaves its groups behind, because the clusters end with it.
func (g *groupCPU) compare() error {
	members := make(map[*target][]*member)
	for _, tg := range g.targets {
		t, _, err := makeTopic(tg, g.load.partitions, g.load.replication, g.load.timeout)
		if err != nil {
			return err
		}
		// Equal names give both builds the same spread over the coordinators.
		members[tg], err = connectMembers(tg, t, g.load.groups, g.load.timeout, func(i int) string { return fmt.Sprint("group-", i) })
		if err != nil {
			return err
		}
		if err := eachMember(members[tg], g.load.groups, func(m *member) error { return m.joinAlone(g.load.partitions) }); err != nil {
			return err
		}
	}
	err := alternate(g.report, "offset commits", &g.common, g.duration, g.duration, func(tg *target, d time.Duration) ([]metric, error) {
		return g.load.measure(tg, members[tg], d)
	})
	if err != nil {
		return err
	}
	return alternate(g.report, "heartbeats", &g.common, g.duration, g.duration, func(tg *target, d time.Duration) ([]metric, error) {
		return measureHeartbeats(tg, members[tg], d)
	})
}

func measureHeartbeats(tg *target, members []*member, duration time.Duration) ([]metric, error) {
	var count atomic.Int64
	meter := startMeter(tg.pids)
	end := meter.wall.Add(duration)
	err := eachMember(members, len(members), func(m *member) error {
		for time.Now().Before(end) {
			if err := m.heartbeat(); err != nil {
				return err
			}
			count.Add(1)
		}
		return nil
	})
	u, meterErr := meter.stop()
	if err = errors.Join(err, meterErr); err != nil {
		return nil, err
	}
	n := float64(count.Load())
	return append([]metric{{"heartbeats/s", n / u.wall.Seconds()}, {"server CPU ms each", ms(u.server) / n}}, u.common()...), nil
}
