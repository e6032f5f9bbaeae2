package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tieringUploads closes one segment in each of 64 partitions.
func (m *manyCores) tieringUploads(build *target) ([]metric, error) {
	const copiers = "remote.log.manager.copier.thread.pool.size=12"
	measure := func(settings ...string) (_ float64, err error) {
		defer func() { err = errors.Join(err, m.discardServers()) }()
		settings = append(settings, "log.segment.bytes=1048576", "remote.log.manager.task.interval.ms=500", "log.initial.task.delay.ms=100")
		return m.concurrentUploads(build, settings, 64, 2, time.Second, func(tg *target, t *topic) error {
			return setConfig(tg, kmsg.ConfigResourceTypeTopic, t.name, "remote.storage.enable", "true")
		})
	}
	usual, err := measure()
	if err != nil {
		return nil, err
	}
	tuned, err := measure(copiers)
	return []metric{{"concurrent uploads", usual}, {"with " + copiers, tuned}}, err
}

// backupUploads gives each partition over 16 MiB, for which it gets an object of its own. The backup spreads
// the starts of its uploads over ten seconds.
func (m *manyCores) backupUploads(build *target) ([]metric, error) {
	uploads, err := m.concurrentUploads(build, nil, 40, 17, 10*time.Second, func(tg *target, _ *topic) error {
		return setBackupInterval(tg, time.Minute)
	})
	return []metric{{"concurrent uploads", uploads}}, err
}

// concurrentUploads writes so many batches of 1,000 KiB to each partition, and calls enable. It returns the most
// uploads that wait at once within a time from the first one, at a bucket that completes none.
func (m *manyCores) concurrentUploads(
	build *target, settings []string, partitions, batches int, within time.Duration, enable func(*target, *topic) error,
) (float64, error) {
	bucket, err := startSlowBucket(m.dir, fmt.Sprint("127.0.0.1:", m.port+199), &m.servers)
	if err != nil {
		return 0, err
	}
	bucket.preparing.Store(true)
	bucket.holding.Store(true)
	node := setup{nodes: 1, settings: append(settings, bucket.settings...), environment: manyProcessors}
	tg, t, err := m.startWithTopic(build, node, partitions)
	if err != nil {
		return 0, err
	}
	batch, records := fullBatch(1000<<10, 1<<10)
	if _, err := preload(t, batch, records, int64(partitions*batches*len(batch)), suiteTimeout); err != nil {
		return 0, err
	}
	if err := enable(tg, t); err != nil {
		return 0, err
	}
	for end := time.Now().Add(suiteTimeout); bucket.held.Load() == 0; time.Sleep(retryPause) {
		if time.Now().After(end) {
			return 0, fmt.Errorf("no upload has begun after %v", suiteTimeout)
		}
	}
	var most int64
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(retryPause) {
		most = max(most, bucket.held.Load())
	}
	return float64(most), nil
}
