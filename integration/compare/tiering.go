package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

const tieringAbout = `Measures tiered storage on single nodes that it starts: reads from a directory against warm Kafka,
produce with and without uploads, and uploads and reads on MinIO, behind a proxy that adds 50 ms to each
request and limits a response to 80 MiB/s. It uses ports 21000 to 21599, and needs Java, Maven and MinIO.
Run it in the repository's root.`

// tiering is one run of those cases.
type tiering struct {
	dir     string
	rounds  int
	report  *report
	servers servers
}

func runTiering(args []string) error {
	b := new(tiering)
	return b.runCases(flagSet("tiering", tieringAbout), args, []bucketCase{{"directory", b.directory}, {"produce", b.produce}, {"s3", b.s3}, {"partitions", b.partitions}})
}

// bucketCase starts its own servers.
type bucketCase struct {
	name string
	run  func() error
}

// runCases runs the cases that the arguments select, each in a new directory.
func (b *tiering) runCases(fs *flag.FlagSet, args []string, cases []bucketCase) error {
	var names []string
	for _, c := range cases {
		names = append(names, c.name)
	}
	b.report = newReport()
	fs.IntVar(&b.rounds, "rounds", cmp.Or(b.rounds, 3), "rounds of each case")
	only := fs.String("only", "", "run only the cases whose names match this `regexp`: "+strings.Join(names, ", "))
	json := fs.String("json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	selected, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(interrupted, func() { _ = b.servers.close() }) // the running case then fails
	for _, c := range cases {
		if err == nil && selected.MatchString(c.name) {
			if b.dir, err = os.MkdirTemp("", "compare"); err == nil {
				err = errors.Join(c.run(), b.servers.stop(), os.RemoveAll(b.dir))
			}
		}
	}
	return b.report.finish(*json, err)
}

// start returns a node on which new topics are tiered.
func (b *tiering) start(name string, port, segmentBytes int, settings ...string) (*target, error) {
	settings = append(settings, "remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=100")
	tg, err := b.servers.launch(b.dir, name, port, &setup{nodes: 1, settings: settings})
	if err == nil {
		tg.topicConfigs = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "3000", "segment.bytes": fmt.Sprint(segmentBytes)}
	}
	return tg, err
}

// directorySettings creates a directory that serves as a bucket.
func (b *tiering) directorySettings() ([]string, error) {
	bucket := filepath.Join(b.dir, "bucket")
	return []string{"remote.log.storage.system.enable=true", "klamm.remote.url=file://" + bucket}, os.MkdirAll(bucket, 0o755)
}

func (b *tiering) startOnDirectory() (*target, error) {
	settings, err := b.directorySettings()
	if err != nil {
		return nil, err
	}
	return b.start("klamm", klammPort, 128<<20, append(settings, "klamm.remote.delete.delay.ms=1000")...)
}

func (b *tiering) startOnS3(segmentBytes int) (*target, *slowBucket, error) {
	bucket, err := startSlowBucket(b.dir, minioAddress, &b.servers)
	if err != nil {
		return nil, nil, err
	}
	tg, err := b.start("klamm", klammPort, segmentBytes, bucket.settings...)
	return tg, bucket, err
}

func (b *tiering) alternate(name string, duration time.Duration, run runFunc, targets ...*target) error {
	return alternate(b.report, name, &common{targets: targets, rounds: b.rounds}, 0, duration, run)
}

// as returns the same server under another name, with topics that are not tiered.
func (tg target) as(name string) *target {
	tg.name, tg.topicConfigs = name, nil
	return &tg
}

func (b *tiering) directory() error {
	settings, err := output(kafkaLauncher, "tiering", filepath.Join(b.dir, "kafka-bucket"))
	if err != nil {
		return err
	}
	kafka, err := b.start("kafka", kafkaPort, 128<<20, strings.Split(settings, "\n")...)
	if err != nil {
		return err
	}
	klamm, err := b.startOnDirectory()
	if err != nil {
		return err
	}
	l := newCatchUp(1, 1<<30)
	if err := warmUp(kafka, l.run, cpuPerGiB, 40*time.Second); err != nil {
		return err
	}
	return b.alternate("one reader, from a directory", 0, l.run, kafka, klamm)
}

func (b *tiering) produce() error {
	tg, err := b.startOnDirectory()
	if err != nil {
		return err
	}
	return b.alternate("produce, 16 KiB batches", 4*time.Second, producing("", &setup{nodes: 1}, 16<<10, false).run, tg.as("untiered"), tg)
}

func (b *tiering) s3() error {
	tg, bucket, err := b.startOnS3(256 << 20)
	if err != nil {
		return err
	}
	l := newCatchUp(1, 1<<30)
	if err := b.report.addRun("upload to S3", tg, bucket.counting(l.load)); err != nil {
		return err
	}
	if err := b.alternate("one reader, from S3", 0, bucket.counting(l.run), tg); err != nil {
		return err
	}
	return b.besideReader(tg, bucket, l)
}

// partitions comes last, because all later servers would inherit its memory limit.
func (b *tiering) partitions() error {
	if err := os.Setenv("GOMEMLIMIT", "512MiB"); err != nil {
		return err
	}
	tg, bucket, err := b.startOnS3(4 << 20)
	if err != nil {
		return err
	}
	l := newCatchUp(1000, 2<<30)
	if _, err := l.load(tg, 0); err != nil {
		return err
	}
	return b.alternate("1,000 partitions from S3, in 512 MiB", 0, bucket.counting(l.run), tg)
}

func (r *report) addRun(name string, tg *target, run runFunc) error {
	figures, err := run(tg, 0)
	if err == nil {
		r.add(name, tg.name, 1, figures)
	}
	return err
}
