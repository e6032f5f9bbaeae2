package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

const groupSettleAbout = `Lets many members of the consumer protocol join a fresh group at once, on each target in turn, in
rounds. The group has settled when every partition has an owner that has acknowledged it, and the
members' shares differ by at most one. Then one more member joins, and the group settles again.
Meanwhile the member of another group in the same partition of __consumer_offsets sends a
heartbeat every 10 ms. The run fails if a partition has two owners.`

// bystanderPause is the time between two heartbeats of the other group.
const bystanderPause = 10 * time.Millisecond

// settleLoad describes the group of a run.
type settleLoad struct {
	members, partitions int
	timeout             time.Duration
	topics              map[*target]*topic
}

func runGroupSettle(args []string) (err error) {
	fs := flagSet("group-settle", groupSettleAbout)
	var c common
	c.add(fs)
	fs.Lookup("timeout").DefValue, c.timeout = "10m0s", 10*time.Minute // Kafka creates partitions slowly
	l := settleLoad{topics: map[*target]*topic{}}
	fs.IntVar(&l.members, "members", 500, "members that join at once")
	fs.IntVar(&l.partitions, "partitions", 5000, "partitions of the topic")
	replication := fs.Int("replication", 3, "replication factor of the topic")
	warmup := fs.Bool("warmup", true, "begin with an unmeasured run of each target")
	if err := parse(fs, args); err != nil {
		return err
	}
	if l.members < 1 || l.partitions <= l.members {
		return fmt.Errorf("-members %d -partitions %d: want at least one member, and more partitions than members", l.members, l.partitions)
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	l.timeout = c.timeout
	for _, tg := range c.targets {
		t, remove, createErr := makeTopic(tg, l.partitions, *replication, l.timeout)
		if createErr != nil {
			return fmt.Errorf("target %s: %w", tg.name, createErr)
		}
		defer func() { err = errors.Join(err, remove()) }()
		l.topics[tg] = t
	}
	var warmupLimit time.Duration
	if *warmup {
		warmupLimit = l.timeout
	}
	rep := newReport()
	name := fmt.Sprintf("group-settle members=%d partitions=%d replication=%d", l.members, l.partitions, *replication)
	return rep.finish(c.json, alternate(rep, name, &c, warmupLimit, l.timeout, l.run))
}

// run fails if the group has not settled twice within limit.
func (l settleLoad) run(tg *target, limit time.Duration) (figures []metric, err error) {
	group := freshName()
	members, err := connectMembers(tg, l.topics[tg], l.members+1, l.timeout, func(int) string { return group })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dissolve(members)) }()
	other, err := neighbourOf(members[0])
	if err != nil {
		return nil, err
	}
	bystanders, err := connectMembers(tg, l.topics[tg], 1, l.timeout, func(int) string { return other })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dissolve(bystanders)) }()
	if err := bystanders[0].joinAlone(l.partitions); err != nil {
		return nil, err
	}
	return l.measure(tg, members, bystanders[0], limit)
}

// neighbourOf returns a group ID in the same partition of __consumer_offsets as the member's.
func neighbourOf(m *member) (string, error) {
	c, err := dial(m.coordinator, m.attempt)
	if err != nil {
		return "", err
	}
	defer c.Close()
	resp, err := c.metadata(protocol.OffsetsTopic)
	if err != nil {
		return "", err
	}
	if err := allLed(resp, 1, 0); err != nil {
		return "", fmt.Errorf("%s: %w", protocol.OffsetsTopic, err)
	}
	n := len(resp.Topics[0].Partitions)
	for {
		if name := freshName(); coordinator.PartitionOf(name, n) == coordinator.PartitionOf(m.id, n) {
			return name, nil
		}
	}
}

func (l settleLoad) measure(tg *target, members []*member, bystander *member, limit time.Duration) ([]metric, error) {
	ctx, stop := context.WithTimeout(context.Background(), limit)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	var latency histogram
	g.Go(func() error {
		for ; ctx.Err() == nil; time.Sleep(bystanderPause) {
			began := time.Now()
			if err := bystander.heartbeat(); err != nil {
				return err
			}
			latency.add(time.Since(began))
		}
		return nil
	})
	owners := newOwnership(l.partitions)
	join := func(joiners []*member) (time.Duration, error) {
		began, settled := time.Now(), owners.expect(len(joiners))
		for _, m := range joiners {
			g.Go(func() error { return m.stay(ctx, owners.update) })
		}
		select {
		case <-settled:
			return time.Since(began), nil
		case <-ctx.Done():
			return 0, fmt.Errorf("the group has not settled after %v", time.Since(began).Round(time.Millisecond))
		}
	}
	meter := startMeter(tg.pids)
	all, err := join(members[:l.members])
	var one time.Duration
	if err == nil {
		one, err = join(members[l.members:])
	}
	u, meterErr := meter.stop()
	stop()
	if err = errors.Join(g.Wait(), err, meterErr); err != nil {
		return nil, err
	}
	return slices.Concat(
		[]metric{{"all join, settled ms", ms(all)}, {"one more joins, settled ms", ms(one)}},
		latencies("other heartbeat", &latency), []metric{{"server CPU ms", ms(u.server)}}, u.common(),
	), nil
}

// ownership follows which member owns which partition.
type ownership struct {
	mu       sync.Mutex
	owner    []*member // by partition
	owned    map[*member][]int32
	finished map[*member]bool // those that have acknowledged a fair share
	assigned int              // partitions with an owner
	members  int
	settled  chan struct{} // nil once closed
}

func newOwnership(partitions int) *ownership {
	return &ownership{owner: make([]*member, partitions), owned: map[*member][]int32{}, finished: map[*member]bool{}}
}

// expect announces more members to a settled or new group. The channel is closed
// when the group has settled with them.
func (o *ownership) expect(joiners int) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.members, o.settled = o.members+joiners, make(chan struct{})
	for m := range o.finished {
		if !o.fair(len(o.owned[m])) {
			delete(o.finished, m)
		}
	}
	return o.settled
}

func (o *ownership) fair(partitions int) bool {
	return partitions >= len(o.owner)/o.members && partitions <= (len(o.owner)+o.members-1)/o.members
}

// update records a member's assignment after a heartbeat.
func (o *ownership) update(m *member) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.owned[m] {
		o.owner[p] = nil
	}
	for _, p := range m.assigned {
		if other := o.owner[p]; other != nil {
			return fmt.Errorf("partition %d is assigned to member %s while %s owns it", p, m.memberID, other.memberID)
		}
		o.owner[p] = m
	}
	o.assigned += len(m.assigned) - len(o.owned[m])
	o.owned[m] = m.assigned
	delete(o.finished, m)
	if !m.unacknowledged && o.fair(len(m.assigned)) {
		o.finished[m] = true
	}
	if o.settled != nil && len(o.finished) == o.members && o.assigned == len(o.owner) {
		close(o.settled)
		o.settled = nil
	}
	return nil
}
