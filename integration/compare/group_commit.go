package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const groupCommitAbout = `Commits offsets in a closed loop on each target in turn, in rounds. Each group has one member of
the consumer protocol with its own connection, which commits all partitions of a fresh topic and
waits for the response. The run fails if a group's offsets are not the last that it committed.
The replication factor that matters is that of __consumer_offsets, which the cluster sets.`

// commitLoad describes the groups of a run.
type commitLoad struct {
	groups, partitions, replication int
	timeout                         time.Duration
}

func runGroupCommit(args []string) error {
	fs := flagSet("group-commit", groupCommitAbout)
	var c common
	c.add(fs)
	var l commitLoad
	groups := fs.String("groups", "1000", "numbers of groups, one case each")
	fs.IntVar(&l.partitions, "partitions", 3, "partitions of the topic, and so offsets in a commit")
	fs.IntVar(&l.replication, "replication", 3, "replication factor of the topic")
	duration := fs.Duration("duration", 8*time.Second, "length of a run")
	warmup := fs.Duration("warmup", 10*time.Second, "length of the unmeasured run of each target and case")
	if err := parse(fs, args); err != nil {
		return err
	}
	counts, err := parseCounts(*groups)
	switch {
	case err != nil:
		return fmt.Errorf("-groups: %w", err)
	case l.partitions < 1:
		return fmt.Errorf("-partitions %d: want a positive number", l.partitions)
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	l.timeout = c.timeout
	rep := newReport()
	for _, l.groups = range counts {
		name := fmt.Sprintf("group-commit groups=%d partitions=%d", l.groups, l.partitions)
		if err := alternate(rep, name, &c, *warmup, *duration, l.run); err != nil {
			return rep.finish(c.json, err)
		}
	}
	return rep.finish(c.json, nil)
}

func (l commitLoad) run(tg *target, duration time.Duration) (figures []metric, err error) {
	t, remove, err := makeTopic(tg, l.partitions, l.replication, l.timeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	members, err := connectMembers(tg, t, l.groups, l.timeout, func(i int) string { return fmt.Sprintf("%s-%d", t.name, i) })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dissolve(members)) }()
	if err := eachMember(members, l.groups, func(m *member) error { return m.joinAlone(l.partitions) }); err != nil {
		return nil, err
	}
	return l.measure(tg, members, duration)
}

func (l commitLoad) measure(tg *target, members []*member, duration time.Duration) ([]metric, error) {
	var mu sync.Mutex
	var latency histogram
	var retries int64
	last := map[*member]int64{}
	meter := startMeter(tg.pids)
	end := meter.wall.Add(duration)
	err := eachMember(members, len(members), func(m *member) error {
		offset, err := m.commitUntil(end, func(d time.Duration) {
			mu.Lock()
			defer mu.Unlock()
			latency.add(d)
		})
		mu.Lock()
		defer mu.Unlock()
		last[m], retries = offset, retries+m.retries
		return err
	})
	u, meterErr := meter.stop()
	if err = errors.Join(err, meterErr); err != nil {
		return nil, err
	}
	if err := eachMember(members, setupConcurrency, func(m *member) error { return m.checkCommitted(last[m]) }); err != nil {
		return nil, err
	}
	n := float64(latency.n)
	return slices.Concat(
		[]metric{{"commits/s", n / u.wall.Seconds()}}, latencies("commit", &latency),
		[]metric{{"server CPU ms each", ms(u.server) / n}, {"client retries each", float64(retries) / n}}, u.common(),
	), nil
}

// commitUntil commits rising offsets, at least one, and returns the last.
func (m *member) commitUntil(end time.Time, took func(time.Duration)) (offset int64, err error) {
	topic := kmsg.OffsetCommitRequestTopic{Topic: m.topic, TopicID: m.topicID}
	for _, n := range m.assigned {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: n, Metadata: new("")})
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Topics = m.id, m.memberID, []kmsg.OffsetCommitRequestTopic{topic}
	for offset == 0 || time.Now().Before(end) {
		if time.Now().After(m.due) {
			if err := m.heartbeat(); err != nil {
				return offset, err
			}
		}
		offset, req.Generation = offset+1, m.epoch
		for i := range topic.Partitions {
			topic.Partitions[i].Offset = offset
		}
		began := time.Now()
		if err := m.retry("OffsetCommit", func() error { return m.commit(req) }); err != nil {
			return offset, err
		}
		took(time.Since(began))
	}
	return offset, nil
}

func (m *member) commit(req *kmsg.OffsetCommitRequest) error {
	r, err := m.callCoordinator(req)
	if err != nil {
		return err
	}
	for _, t := range r.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *member) checkCommitted(want int64) error {
	offsets, err := m.committed()
	if err != nil {
		return err
	}
	for _, p := range m.assigned {
		if offsets[p] != want {
			return fmt.Errorf("group %s has offset %d in partition %d, but committed %d last", m.id, offsets[p], p, want)
		}
	}
	return nil
}
