package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/integration/internal/loopdisk"
)

const (
	nodeDiskBytes    = 6 << 30
	syncedRate       = 10_000 // records a second
	bulkMiBPerSecond = 30

	overloadedDuration = 4 * time.Second
)

// mountDisksLocked gives each node of a target a file system, so that no node syncs another's files.
func (s *servers) mountDisksLocked(tg *target, nodes int) error {
	for node := 1; node <= nodes; node++ {
		disk, err := loopdisk.New(loopdisk.Config{
			FileSystem: loopdisk.XFS,
			Image:      fmt.Sprintf("%s-node%d.img", tg.dir, node),
			Dir:        filepath.Join(tg.dir, fmt.Sprint("node", node)),
			SizeBytes:  nodeDiskBytes,
		})
		if err != nil {
			return err
		}
		s.stops, tg.disks = append(s.stops, disk.Close), append(tg.disks, disk)
	}
	return nil
}

// flushingManyPartitions has enough records that most partitions wait for a sync at any time.
func flushingManyPartitions(on *setup, d *driver) caseGroup {
	g := clientGroup("shared-sync", d)
	name := thousands(syncedRate) + " records/s, synced"
	g.addClients(name, on, 1, syncedRate, append([]measure{recordRate}, pacedMeasures...)...)
	g.addClients(name+", beside bulk writes", on, 1, syncedRate, recordRate, bulkRate, endToEndMedian, endToEnd)
	g.cases[1].run = besideBulkWrites(g.cases[1].run)
	for i := range g.cases {
		g.cases[i].run = shortenedIfOverloaded(g.cases[i].run)
		g.cases[i].topicConfigs = map[string]string{"flush.messages": "1"}
		// The last record's delay counts against the rate, so a short run would hide a slow server's latencies.
		g.cases[i].leadIn, g.cases[i].duration = leadIn, 20*time.Second
	}
	// Linux writes dirty pages after 30 to 35 s. A shorter run would delete the bulk writes before they reach the disk.
	g.cases[1].duration = 70 * time.Second
	return g
}

// shortenedIfOverloaded sends only briefly, unless the target's last run has reached half of the rate.
// A slower server would need minutes for its backlog, and the producer would time out.
func shortenedIfOverloaded(run runFunc) runFunc {
	lastRates := map[string]float64{}
	return func(tg *target, duration time.Duration) ([]metric, error) {
		if lastRates[tg.name] < syncedRate/2 {
			duration = min(duration, overloadedDuration)
		}
		figures, err := run(tg, duration)
		if err == nil {
			lastRates[tg.name] = valueOf(figures, recordRate.metric)
		}
		return figures, err
	}
}

var bulkRate = measure{metric: "bulk MiB/s", label: "bulk MiB/s", higher: true, withoutRatio: true}

// besideBulkWrites runs a load while a topic without configs gets large batches on the same nodes.
func besideBulkWrites(run runFunc) runFunc {
	return func(tg *target, duration time.Duration) ([]metric, error) {
		unsynced := *tg
		unsynced.topicConfigs = nil
		bulk := saturating(3, 1<<20, false)
		t, remove, err := makeTopic(&unsynced, bulk.partitions, bulk.replication, bulk.timeout)
		if err != nil {
			return nil, err
		}
		bulk.topic, bulk.rate, bulk.stop = t, bulkMiBPerSecond<<20, new(atomic.Bool)
		bulk.duration = duration + suiteTimeout
		// With acks=all, the followers' syncs of the other topic would limit the rate.
		bulk.acks = 1
		var written *produced
		var writer errgroup.Group
		writer.Go(func() (err error) {
			written, err = bulk.produceLoad.run()
			return err
		})
		figures, err := run(tg, duration)
		bulk.stop.Store(true)
		if err := errors.Join(err, writer.Wait(), remove()); err != nil {
			return nil, err
		}
		mib := float64(written.batches) * float64(len(bulk.batch)) / (1 << 20)
		return append(figures, metric{bulkRate.metric, mib / written.wall.Seconds()}), nil
	}
}
