package main

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const txnIDsAbout = `Initializes many new transactional IDs on each target in turn, and prints how much the resident
memory of its processes has grown, in sum. A thousand IDs come first and are not counted, so that
__transaction_state and the coordinators exist. The IDs remain until they expire. A heap that has
been larger before hides the growth, so use a fresh cluster.`

// idLoad creates transactional IDs.
type idLoad struct {
	ids, connections, replication int
	commit                        bool
	settle, timeout               time.Duration
}

func runTxnIDs(args []string) error {
	fs := flagSet("txn-ids", txnIDsAbout)
	var c common
	c.add(fs)
	fs.Lookup("rounds").DefValue, c.rounds = "1", 1
	var l idLoad
	fs.IntVar(&l.ids, "ids", 100_000, "transactional IDs")
	fs.IntVar(&l.connections, "connections", 32, "IDs that are initialized at a time")
	fs.BoolVar(&l.commit, "commit", false, "commit one transaction with each ID, which adds producer state to a partition")
	fs.IntVar(&l.replication, "replication", 3, "-commit: replication factor of that partition")
	fs.DurationVar(&l.settle, "settle", 5*time.Second, "idle time before each reading of the memory")
	if err := parse(fs, args); err != nil {
		return err
	}
	if l.ids < 1 || l.connections < 1 {
		return fmt.Errorf("-ids %d -connections %d: both must be positive", l.ids, l.connections)
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	l.timeout = c.timeout
	rep := newReport()
	return rep.finish(c.json, alternate(rep, fmt.Sprintf("txn-ids ids=%d commit=%t", l.ids, l.commit), &c, 0, 0, l.run))
}

func (l idLoad) run(tg *target, _ time.Duration) (figures []metric, err error) {
	if err := requireTxnVersion2(tg.boot, l.timeout); err != nil {
		return nil, err
	}
	t, remove, err := makeTopic(tg, 1, l.replication, l.timeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	if err := l.create(tg, t, 1000); err != nil {
		return nil, err
	}
	time.Sleep(l.settle)
	before := tg.pids.rss()
	m := startMeter(tg.pids)
	if err := l.create(tg, t, l.ids); err != nil {
		return nil, err
	}
	u, err := m.stop()
	if err != nil {
		return nil, err
	}
	time.Sleep(l.settle)
	return append([]metric{
		{"RSS added MiB", mib(tg.pids.rss() - before)},
		{"RSS before MiB", mib(before)},
		{"IDs/s", float64(l.ids) / u.wall.Seconds()},
		{"server CPU ms each", ms(u.server) / float64(l.ids)},
	}, u.common()...), nil
}

// create initializes count new IDs.
func (l idLoad) create(tg *target, t *topic, count int) error {
	prefix := freshName()
	var next atomic.Int64
	g := new(errgroup.Group)
	for range l.connections {
		g.Go(func() error {
			c := newTxnClient(javaClient(tg, t, l.timeout))
			defer c.close()
			for n := next.Add(1); n <= int64(count); n = next.Add(1) {
				if err := c.init(fmt.Sprintf("%s-transactional-id-%06d", prefix, n)); err != nil {
					return err
				}
				if !l.commit {
					continue
				}
				if err := c.write([]int32{0}, [][]byte{[]byte(c.id)}); err != nil {
					return err
				}
				if err := c.commit(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
