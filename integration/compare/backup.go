package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

const backupAbout = `Measures the backup on nodes that it starts: produce with and without it, how long recovery points
hold transactions, the requests for 10,000 active partitions, and the restore of 1,000 tiered ones.
The last two use the slowed MinIO of the subcommand tiering. It uses ports 21000 to 21599, and up to
15 GiB in TMPDIR. Run it in the repository's root.`

// backup is one run of those cases.
type backup struct {
	tiering
	interval time.Duration
}

func runBackup(args []string) error {
	fs, b := flagSet("backup", backupAbout), new(backup)
	fs.DurationVar(&b.interval, "interval", 10*time.Second, "time between two points in the cases produce and requests")
	return b.runCases(fs, args, []bucketCase{{"produce", b.produce}, {"hold", b.hold}, {"requests", b.requests}, {"restore", b.restore}})
}

// The variants of a case.
const withoutBackup, withBackup = "without", "backup"

func (b *backup) produce() error {
	return b.alternate(fmt.Sprint("produce, 16 KiB batches, a point every ", b.interval), b.interval, b.produceBesidePoints, &target{name: withoutBackup}, &target{name: withBackup})
}

// produceBesidePoints measures two intervals, in each of which a point uploads the records
// of the previous one. Each run has a new node, which bounds the space.
func (b *backup) produceBesidePoints(variant *target, interval time.Duration) (_ []metric, err error) {
	defer func() { err = errors.Join(err, b.servers.stop(), os.RemoveAll(b.dir)) }()
	tg, err := b.startCluster(1)
	if err != nil {
		return nil, err
	}
	load := saturating(1, 16<<10, false)
	load.duration, load.volume = interval, 8<<30
	if load.topic, _, err = makeTopic(tg, load.partitions, 1, load.timeout); err != nil {
		return nil, err
	}
	if _, err := load.produceLoad.run(); err != nil {
		return nil, err
	}
	if variant.name == withoutBackup {
		return load.run(tg, 2*interval)
	}
	var point errgroup.Group
	var took time.Duration
	point.Go(func() (err error) {
		took, err = startBackup(tg, interval)
		return err
	})
	figures, err := load.run(tg, 2*interval)
	err = errors.Join(err, point.Wait())
	return append(figures, metric{"point s", took.Seconds()}), err
}

// startCluster starts nodes with a bucket, which is a directory unless settings name one.
func (b *backup) startCluster(nodes int, bucket ...string) (_ *target, err error) {
	if bucket == nil {
		if bucket, err = b.directorySettings(); err != nil {
			return nil, err
		}
	}
	return b.servers.launch(b.dir, "klamm", klammPort, &setup{nodes: nodes, settings: append(slices.Clip(bucket), "klamm.metrics.listener=127.0.0.1:0")})
}

// holdInterval is short, so that a run has enough points for a percentile.
const holdInterval = 200 * time.Millisecond

func (b *backup) hold() error {
	tg, err := b.startCluster(3)
	if err != nil {
		return err
	}
	load := txnLoad{producers: 10, partitions: 6, replication: 3, touched: 3, records: 2, record: 100, timeout: suiteTimeout}
	name := fmt.Sprint("10 transactional producers on three nodes, a point every ", holdInterval)
	return b.alternate(name, 10*time.Second, func(variant *target, duration time.Duration) (_ []metric, err error) {
		if variant.name == withoutBackup {
			if err := setBackupInterval(tg, 0); err != nil {
				return nil, err
			}
			return load.run(tg, duration)
		}
		if _, err := startBackup(tg, holdInterval); err != nil {
			return nil, err
		}
		return samplingHolds(load.run)(tg, duration)
	}, tg.as(withoutBackup), tg.as(withBackup))
}

// requests uses one replica, because only leaders upload.
func (b *backup) requests() error {
	bucket, err := startSlowBucket(b.dir, minioAddress, &b.servers)
	if err != nil {
		return err
	}
	tg, err := b.startCluster(3, bucket.settings...)
	topics := make([]*topic, 10)
	for i := 0; i < len(topics) && err == nil; i++ {
		topics[i], _, err = makeTopic(tg, 1000, 1, suiteTimeout)
	}
	if err == nil {
		_, err = startBackup(tg, b.interval)
	}
	if err != nil {
		return err
	}
	batch, records := fullBatch(1<<10, 100)
	return b.alternate("10,000 active partitions on three nodes", 0, func(*target, time.Duration) ([]metric, error) {
		points := bucket.points.Load()
		figures, err := bucket.counting(func(*target, time.Duration) ([]metric, error) {
			for _, t := range topics {
				if _, err := preload(t, batch, records, 0, suiteTimeout); err != nil {
					return nil, err
				}
			}
			took, err := awaitPoint(tg, time.Now())
			return []metric{{"point s", took.Seconds()}}, err
		})(tg, 0)
		var holds histogram
		taken := float64(bucket.points.Load() - points)
		err = errors.Join(err, addLastHolds(&holds, tg))
		return append(figures, metric{"points", taken}, metric{"PUT per point", valueOf(figures, "PUT") / taken}, metric{"hold max ms", ms(holds.max)}), err
	}, tg)
}

func (b *backup) restore() error {
	source, bucket, err := b.startOnS3(4 << 20)
	if err != nil {
		return err
	}
	bucket.preparing.Store(true)
	l := newCatchUp(1000, 256<<20)
	if _, err := l.load(source, 0); err != nil {
		return err
	}
	t := l.topics[source]
	if err := addTailsAndBackUp(source, t); err != nil {
		return err
	}
	bucket.preparing.Store(false)
	return b.alternate("restore 1,000 tiered partitions with 100 MiB of tails", 0, func(*target, time.Duration) ([]metric, error) {
		if _, err := output(klammLauncher, "kill-node", source.dir, "1"); err != nil { // each node replaces the previous one
			return nil, err
		}
		tg, err := b.startCluster(1, append(bucket.endpoint.Settings(freshName()), "klamm.remote.source.url="+bucket.endpoint.Config(bucketPrefix).URL)...)
		if err != nil {
			return nil, err
		}
		figures, err := bucket.counting(func(*target, time.Duration) ([]metric, error) { return l.restore(tg, t) })(tg, 0)
		if err != nil {
			return nil, err
		}
		read, err := l.run(tg, 0) // it fails unless each partition reaches its original end
		if err != nil {
			return nil, err
		}
		return append(figures, metric{"delivered MiB", valueOf(read, "delivered MiB")}), nil
	}, source)
}

// addTailsAndBackUp appends 100 MiB that only the backup uploads.
func addTailsAndBackUp(tg *target, t *loadedTopic) error {
	if err := setConfig(tg, kmsg.ConfigResourceTypeTopic, t.name, "local.retention.ms", "-2"); err != nil {
		return err
	}
	batch, records := fullBatch(100<<20/len(t.ends), 1<<10)
	added, err := preload(t.topic, batch, records, 0, suiteTimeout)
	if err != nil {
		return err
	}
	for p, count := range added {
		t.ends[p] += count
	}
	_, err = startBackup(tg, time.Minute)
	return err
}

// restore measures the time until all partitions serve, and makes the topic the one that l reads.
func (l catchUp) restore(tg *target, original *loadedTopic) ([]metric, error) {
	m := startMeter(tg.pids)
	if _, err := output(cmp.Or(os.Getenv("KLAMM"), "bin/klamm"), "restore", "-b", tg.boot[0], "-c", filepath.Join(tg.dir, "node1", "server.properties"), "--yes"); err != nil {
		return nil, err
	}
	c, err := dialAny(tg.boot, l.timeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	t, err := c.ready(original.name, l.partitions, 1)
	if err != nil {
		return nil, err
	}
	l.topics[tg] = &loadedTopic{topic: t, ends: original.ends}
	u, err := m.stop()
	return append([]metric{{"serving s", u.wall.Seconds()}}, u.common()...), err
}
