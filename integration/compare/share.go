package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

const shareAbout = `Loads a fresh topic and consumes it with a fresh share group, on each target in turn, in rounds.
The clock starts when all members have their assignments, and stops when all records are accepted
or after -duration. A record counts once the broker has confirmed its acceptance. The run fails if
an acceptance is refused, or a record is accepted twice.`

// shareLoad describes the topic and the share group of a run.
type shareLoad struct {
	consumers, partitions, replication int
	maxRecords                         int // of a ShareFetch
	batch                              []byte
	records                            int // of the batch
	volume                             int64
	timeout                            time.Duration
}

func runShare(args []string) error {
	fs := flagSet("share", shareAbout)
	var c common
	c.add(fs)
	var l shareLoad
	batch, record, volume := size(16<<10), size(100), size(512<<20)
	consumers := fs.String("consumers", "20", "numbers of consumers, one case each")
	fs.IntVar(&l.partitions, "partitions", 6, "partitions of the topic")
	fs.IntVar(&l.replication, "replication", 3, "replication factor")
	fs.IntVar(&l.maxRecords, "max-records", 500, "records that a ShareFetch asks for, as max.poll.records")
	fs.Var(&batch, "batch", "largest batch size")
	fs.Var(&record, "record", "record value size")
	fs.Var(&volume, "volume", "bytes to load")
	duration := fs.Duration("duration", 8*time.Second, "longest run")
	warmup := fs.Duration("warmup", 10*time.Second, "longest unmeasured run of each target and case")
	if err := parse(fs, args); err != nil {
		return err
	}
	l.batch, l.records = fullBatch(int(batch), int(record))
	l.volume, l.timeout = int64(volume), c.timeout
	counts, err := parseCounts(*consumers)
	switch {
	case err != nil:
		return fmt.Errorf("-consumers: %w", err)
	case l.partitions < 1 || l.maxRecords < 1:
		return fmt.Errorf("-partitions %d -max-records %d: both must be positive", l.partitions, l.maxRecords)
	case l.volume < int64(len(l.batch)):
		return fmt.Errorf("-volume %s: want at least one batch of %d bytes", &volume, len(l.batch))
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	rep := newReport()
	for _, l.consumers = range counts {
		name := fmt.Sprintf("share consumers=%d partitions=%d batch=%s record=%s max-records=%d replication=%d",
			l.consumers, l.partitions, &batch, &record, l.maxRecords, l.replication)
		if err := alternate(rep, name, &c, *warmup, *duration, l.run); err != nil {
			return rep.finish(c.json, err)
		}
	}
	return rep.finish(c.json, nil)
}

func (l shareLoad) run(tg *target, duration time.Duration) (figures []metric, err error) {
	t, remove, err := makeTopic(tg, l.partitions, l.replication, l.timeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	members, err := connectMembers(tg, t, l.consumers, l.timeout, func(int) string { return t.name })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dissolve(members)) }()
	if err := members[0].startAtEarliest(); err != nil {
		return nil, err
	}
	loaded, err := (&produceLoad{
		topic: t, batch: l.batch, records: l.records, acks: -1, connections: l.partitions, inflight: 5,
		duration: time.Hour, volume: l.volume, timeout: l.timeout,
	}).run()
	if err != nil {
		return nil, err
	}
	settle()

	ctx, stop := context.WithCancel(context.Background())
	heartbeats, ctx := errgroup.WithContext(ctx)
	defer func() {
		stop()
		err = errors.Join(err, heartbeats.Wait())
	}()
	assignments := &shareAssignments{of: map[*member]shareAssignment{}}
	for _, m := range members {
		m.share = true
		heartbeats.Go(func() error { return m.stay(ctx, assignments.update) })
	}
	sessions, err := l.awaitSessions(ctx, t, assignments)
	if err != nil {
		return nil, err
	}
	return l.measure(ctx, tg, sessions, loaded.batches*int64(l.records), duration)
}

// startAtEarliest sets share.auto.offset.reset of the member's group.
func (m *member) startAtEarliest() error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: m.id,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	return m.retry("IncrementalAlterConfigs", func() error {
		r, err := m.callCoordinator(req)
		if err != nil {
			return err
		}
		for _, resource := range r.(*kmsg.IncrementalAlterConfigsResponse).Resources {
			err = kerr.ErrorForCode(resource.ErrorCode)
		}
		return err
	})
}

// shareAssignments holds what the members' latest heartbeats returned.
type shareAssignments struct {
	mu sync.Mutex
	of map[*member]shareAssignment
}

type shareAssignment struct {
	epoch      int32
	partitions []int32
}

func (a *shareAssignments) update(m *member) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.of[m] = shareAssignment{m.epoch, m.assigned}
	return nil
}

// sessions returns one session for each member and leader, or nil unless all members
// have partitions in the same epoch and all partitions are assigned.
func (a *shareAssignments) sessions(t *topic, members int) (all []*shareSession) {
	a.mu.Lock()
	defer a.mu.Unlock()
	epochs, assigned := map[int32]bool{}, map[int32]bool{}
	for m, assignment := range a.of {
		if len(assignment.partitions) == 0 {
			return nil
		}
		epochs[assignment.epoch] = true
		byLeader := map[string][]int32{}
		for _, p := range assignment.partitions {
			assigned[p], byLeader[t.leaders[p]] = true, append(byLeader[t.leaders[p]], p)
		}
		for addr, partitions := range byLeader {
			all = append(all, &shareSession{share: share{addr, partitions}, group: m.id, memberID: m.memberID, topicID: t.id})
		}
	}
	if len(a.of) < members || len(epochs) > 1 || len(assigned) < len(t.leaders) {
		return nil
	}
	return all
}

func (l shareLoad) awaitSessions(ctx context.Context, t *topic, assignments *shareAssignments) ([]*shareSession, error) {
	for end := time.Now().Add(l.timeout); ctx.Err() == nil && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if sessions := assignments.sessions(t, l.consumers); sessions != nil {
			return sessions, nil
		}
	}
	return nil, errors.New("the share group has not settled")
}

func (l shareLoad) measure(ctx context.Context, tg *target, sessions []*shareSession, records int64, duration time.Duration) (_ []metric, err error) {
	for _, s := range sessions {
		if s.conn, err = dial(s.addr, l.timeout); err != nil {
			return nil, err
		}
		defer s.conn.Close()
	}
	ctx, stop := context.WithTimeout(ctx, duration)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	accepted := &acceptances{want: records, complete: stop, ranges: map[int32][]offsetRange{}}
	meter := startMeter(tg.pids)
	for _, s := range sessions {
		g.Go(func() error { return s.consume(ctx, int32(l.maxRecords), accepted) })
	}
	<-ctx.Done()
	n := float64(accepted.count())
	u, meterErr := meter.stop()
	if err := errors.Join(g.Wait(), meterErr, accepted.check()); err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, fmt.Errorf("none of %d records was accepted within %v", records, duration)
	}
	return slices.Concat(
		[]metric{{"accepted records/s", n / u.wall.Seconds()}, {"records consumed %", 100 * n / float64(records)}},
		latencies("accept", &accepted.latency), []metric{{"server CPU ms per 1000 records", 1000 * ms(u.server) / n}}, u.common(),
	), nil
}
