package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
)

const (
	// backlogBatchBytes is the default batch.size of Java's producer.
	backlogBytes, backlogBatchBytes = 512 << 20, 16 << 10
	liveRecordsPerSecond            = 2000
)

// copiedTopic is a topic on two clusters.
type copiedTopic struct {
	original, copy *topic
	ends           map[int32]int64 // of the original
}

func newCopiedTopic(origin *target, partitions int) (*copiedTopic, error) {
	t, _, err := makeTopic(origin, partitions, 1, suiteTimeout)
	return &copiedTopic{original: t, ends: make(map[int32]int64)}, err
}

// awaitCopy waits until a cluster has the topic.
func (t *copiedTopic) awaitCopy(tg *target) error {
	c, err := dialAny(tg.boot, copyTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	t.copy, err = c.ready(t.original.name, len(t.original.leaders), 3)
	return err
}

// awaitEnds waits until consumers can read all records from the copy.
func (t *copiedTopic) awaitEnds(tg *target) error {
	return tg.administer(copyTimeout, func(ctx context.Context, adm *kadm.Client) error {
		for ; ; time.Sleep(20 * time.Millisecond) {
			listed, err := adm.ListEndOffsets(ctx, t.copy.name)
			if err != nil {
				return err
			}
			complete := 0
			for p, end := range listed[t.copy.name] {
				if end.Offset > t.ends[p] {
					return fmt.Errorf("partition %d of the copy ends at offset %d, but the original at %d", p, end.Offset, t.ends[p])
				}
				if end.Offset == t.ends[p] {
					complete++
				}
			}
			if complete == len(t.ends) {
				return nil
			}
		}
	})
}

func (t *copiedTopic) remove(clusters ...*target) (err error) {
	for _, tg := range clusters {
		err = errors.Join(err, tg.administer(suiteTimeout, func(ctx context.Context, adm *kadm.Client) error {
			_, err := adm.DeleteTopic(ctx, t.original.name)
			return err
		}))
	}
	return err
}

// empty deletes the records that have been copied.
func (t *copiedTopic) empty(tg *target) error {
	var ends kadm.Offsets
	for p, end := range t.ends {
		ends.AddOffset(t.original.name, p, end, -1)
	}
	return tg.administer(suiteTimeout, func(ctx context.Context, adm *kadm.Client) error {
		results, err := adm.DeleteRecords(ctx, ends)
		return errors.Join(err, results.Error())
	})
}

// copier is a mirror or MirrorMaker, with its topic.
type copier struct {
	*copiedTopic
	// to has the processes of the copier too.
	from, to      *target
	pause, resume func() error
	// keepsRecords is set if the copy does not follow the original's log start offset.
	keepsRecords bool
}

// backlog measures the copy of records that have arrived during a pause.
func (c *copier) backlog() ([]metric, error) {
	if err := c.pause(); err != nil {
		return nil, err
	}
	batch, records := fullBatch(backlogBatchBytes, 1<<10)
	added, err := preload(c.original, batch, records, backlogBytes, suiteTimeout)
	if err != nil {
		return nil, err
	}
	var total int64
	for p, count := range added {
		c.ends[p], total = c.ends[p]+count, total+count
	}
	settle()
	m := startMeter(c.to.pids)
	if err := c.resume(); err != nil {
		return nil, err
	}
	if err := c.awaitEnds(c.to); err != nil {
		return nil, err
	}
	u, err := m.stop()
	if err = errors.Join(err, c.empty(c.from)); err == nil && c.keepsRecords {
		err = c.empty(c.to)
	}
	return u.metrics(total/int64(records)*int64(len(batch)), total, u.wall), err
}

// live measures how much later a consumer of the copy gets each record than one of the original.
func (c *copier) live(duration time.Duration) ([]metric, error) {
	batch, records := fullBatch(1, 1<<10)
	var total atomic.Int64 // of the records, once the producer knows it
	var readers errgroup.Group
	var arrivals [2][][]time.Time
	for i, t := range []*topic{c.original, c.copy} {
		arrivals[i] = make([][]time.Time, len(t.leaders))
		fs, err := fetchers(t, 1, 1<<20, 100*time.Millisecond, suiteTimeout)
		if err != nil {
			total.Store(-1)
			return nil, errors.Join(err, readers.Wait())
		}
		defer closeAll(fs)
		seen := new(atomic.Int64)
		for _, f := range fs {
			partitions, deadline := slices.Sorted(maps.Keys(f.offsets)), time.Now().Add(duration+suiteTimeout)
			for _, p := range partitions {
				f.offsets[p] = c.ends[p]
			}
			f.onBatch = func(p int32, _ int64, batch []byte) {
				count := int(binary.BigEndian.Uint32(batch[batchLastDeltaAt:])) + 1
				arrivals[i][p] = append(arrivals[i][p], slices.Repeat([]time.Time{time.Now()}, count)...)
				seen.Add(int64(count))
			}
			readers.Go(func() (err error) {
				for err == nil && (total.Load() == 0 || seen.Load() < total.Load()) {
					if err = f.fetch(partitions...); err == nil && time.Now().After(deadline) {
						err = fmt.Errorf("%d of %d records have arrived", seen.Load(), total.Load())
					}
				}
				return err
			})
		}
	}
	m := startMeter(c.to.pids)
	load := produceLoad{
		topic: c.original, ends: c.ends, batch: batch, records: records, acks: -1, connections: 1, inflight: 5,
		rate: liveRecordsPerSecond * float64(len(batch)), duration: duration, timeout: suiteTimeout,
	}
	out, err := load.run()
	if err != nil {
		total.Store(-1)
		return nil, errors.Join(err, readers.Wait())
	}
	total.Store(out.batches)
	if err := readers.Wait(); err != nil {
		return nil, err
	}
	u, err := m.stop()
	var delays histogram
	for p, times := range arrivals[0] {
		if len(arrivals[1][p]) != len(times) {
			return nil, fmt.Errorf("partition %d has got %d records, but its copy %d", p, len(times), len(arrivals[1][p]))
		}
		for n, at := range times {
			delays.add(arrivals[1][p][n].Sub(at))
		}
		c.ends[int32(p)] += int64(len(times))
	}
	return append(latencies("added delay", &delays), u.common()...), err
}
