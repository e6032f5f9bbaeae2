package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const txnFailoverAbout = `Runs one producer that commits transactions back to back, each to three partitions, kills the
broker that is its transaction coordinator, and prints the longest time without a commit. That
broker usually leads one of the partitions too. Then restarts the broker, waits until its replicas
are in sync, and checks that a read_committed consumer gets every transaction once and in full.
The coordinator is not the active controller, unless -controller is given.`

// txnFailover is one trial.
type txnFailover struct {
	boot                     []string
	kill, restart            commandTemplate
	controller               bool
	steady, maxWait, attempt time.Duration
}

// failoverPartitions is both the number of partitions and their replication factor.
const failoverPartitions = 3

func runTxnFailover(args []string) error {
	fs := flagSet("txn-failover", txnFailoverAbout)
	var f txnFailover
	fs.Var(&f.kill, "kill", "shell command that kills a node, {{.Node}} is its id (required)")
	fs.Var(&f.restart, "restart", "shell command that starts it again (required)")
	boot := fs.String("bootstrap", "", "HOST:PORT,... of the whole cluster (required)")
	name := fs.String("name", "cluster", "name in the report")
	fs.BoolVar(&f.controller, "controller", false, "kill a coordinator that is also the active controller")
	trials := fs.Int("trials", 3, "kills")
	fs.DurationVar(&f.steady, "before", 3*time.Second, "steady time before the kill, and after recovery")
	fs.DurationVar(&f.maxWait, "max-wait", 60*time.Second, "give up on recovery after this long")
	fs.DurationVar(&f.attempt, "attempt", time.Second, "an attempt without an answer is repeated after this long")
	json := fs.String("json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	if f.kill.empty() || f.restart.empty() || *boot == "" {
		return errors.New("-bootstrap, -kill and -restart are required")
	}
	f.boot = strings.Split(*boot, ",")
	if err := requireTxnVersion2(f.boot, f.maxWait); err != nil {
		return err
	}
	rep := newReport()
	for i := range *trials {
		figures, err := f.run()
		if figures != nil {
			rep.add(fmt.Sprintf("txn-failover controller=%t", f.controller), *name, i+1, figures)
		}
		if err != nil {
			return rep.finish(*json, fmt.Errorf("trial %d: %w", i+1, err))
		}
	}
	return rep.finish(*json, nil)
}

func (f *txnFailover) run() (figures []metric, err error) {
	t, remove, err := makeTopic(&target{boot: f.boot}, failoverPartitions, failoverPartitions, f.maxWait)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	c := newTxnClient(clusterClient{boot: f.boot, topic: t.name, attempt: f.attempt, patience: f.maxWait, backoff: retryPause})
	defer c.close()
	victim, err := f.chooseCoordinator(c)
	if err != nil {
		return nil, err
	}

	var commits prober
	tracker := newCommitTracker(failoverPartitions)
	ctx, cancel := context.WithCancel(context.Background())
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for n := uint64(0); ctx.Err() == nil; n++ {
			if err := c.write([]int32{0, 1, 2}, [][]byte{binary.BigEndian.AppendUint64(nil, n)}); err != nil {
				return err
			}
			tracker.begin(n)
			if err := c.commit(); err != nil {
				return err
			}
			commits.success()
		}
		return nil
	})
	killed, restarted, err := f.killAndRestart(ctx, victim, t.name, &commits)
	stopped := time.Now()
	cancel()
	if err = errors.Join(g.Wait(), err); err != nil {
		return nil, err
	}
	return []metric{
		{"commit gap after kill ms", ms(commits.gap(killed, restarted))},
		{"commit gap after restart ms", ms(commits.gap(restarted, stopped))},
		{"commits", float64(len(commits.at))},
	}, f.readBack(t.name, tracker)
}

// chooseCoordinator initializes the client with a transactional ID whose
// coordinator is the kind of node to kill, and returns that node.
func (f *txnFailover) chooseCoordinator(c *txnClient) (node int32, err error) {
	admin, err := dialAny(f.boot, f.maxWait)
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	m, err := admin.metadata()
	if err != nil {
		return 0, err
	}
	controller, err := admin.activeController(m)
	if err != nil {
		return 0, err
	}
	const candidates = 200 // enough to cover the 50 partitions of __transaction_state
	for i := range candidates {
		c.id = fmt.Sprintf("%s-%d", c.topic, i)
		if err := c.retry("FindCoordinator", func() (err error) { node, err = c.findCoordinator(); return err }); err != nil {
			return 0, err
		}
		if (node == controller) == f.controller {
			return node, c.init(c.id)
		}
	}
	return 0, fmt.Errorf("none of %d transactional IDs has a suitable coordinator beside controller %d; elect the preferred leaders", candidates, controller)
}

func (f *txnFailover) killAndRestart(ctx context.Context, node int32, topic string, commits *prober) (killed, restarted time.Time, err error) {
	steady := func(when string) error {
		for since := time.Now(); !commits.steadySince(since, f.steady); time.Sleep(20 * time.Millisecond) {
			if ctx.Err() != nil || time.Since(since) > f.maxWait {
				return fmt.Errorf("no steady commits %s", when)
			}
		}
		return nil
	}
	if err := steady("before the kill"); err != nil {
		return killed, restarted, err
	}
	fields := map[string]any{"Node": node}
	killed = time.Now()
	if err := f.kill.run(fields); err != nil {
		return killed, restarted, err
	}
	err = steady("after the kill")
	restarted = time.Now()
	if err := errors.Join(err, f.restart.run(fields)); err != nil {
		return killed, restarted, err
	}
	for _, name := range []string{topic, "__transaction_state"} {
		if err := awaitInSync(f.boot, name, failoverPartitions, f.attempt, f.maxWait); err != nil {
			return killed, restarted, err
		}
	}
	return killed, restarted, steady("after the restart")
}

// readBack consumes the topic until it has every transaction of the tracker.
func (f *txnFailover) readBack(topic string, tracker *commitTracker) error {
	c, err := dialAny(f.boot, f.maxWait)
	if err != nil {
		return err
	}
	defer c.Close()
	t, err := c.ready(topic, failoverPartitions, 1)
	if err != nil {
		return err
	}
	fs, err := fetchers(t, 1, 1<<20, 100*time.Millisecond, f.maxWait)
	if err != nil {
		return err
	}
	defer closeAll(fs)
	ctx, cancel := context.WithCancel(context.Background())
	g, ctx := errgroup.WithContext(ctx)
	for _, f := range fs {
		g.Go(func() error { return tracker.consume(ctx, f) })
	}
	err = tracker.awaitVisible(ctx, f.maxWait)
	cancel()
	return errors.Join(err, g.Wait(), tracker.err)
}
