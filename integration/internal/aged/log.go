package aged

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// DefaultSegmentBytes is the default of segment.bytes.
const DefaultSegmentBytes = 1 << 30

// appendBytes is the size from which generated batches are appended together.
const appendBytes = 256 << 10

// Log is a generated, cleanly closed log that begins at offset 0. Its batches have leader epoch 0.
type Log struct {
	LEO   int64
	Bytes int64 // of all segments

	dir        string
	activeBase int64 // the base offset of the active segment
}

// Generate writes a log into an empty directory, which must be on the brokers' file system.
func Generate(dir string, segmentBytes int32, contents ...Content) (*Log, error) {
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes = segmentBytes
	g := &generator{clock: time.Now()}
	var err error
	g.log, err = storage.OpenLog(vfs.OS(), dir, storage.LogOptions{
		Config: cfg,
		Now:    func() time.Time { return g.clock },
		Log:    zerolog.Nop(),
	})
	if err != nil {
		return nil, err
	}
	for _, content := range contents {
		if err := g.append(content); err != nil {
			return nil, errors.Join(err, g.log.Close())
		}
	}
	g.log.ExpireProducers(time.Now())
	l := &Log{LEO: g.log.LEO(), Bytes: g.log.Size(), dir: dir}
	if err := g.log.Close(); err != nil {
		return nil, err
	}
	entries, err := vfs.OS().ReadDir(dir)
	if err != nil {
		return nil, err
	}
	l.activeBase = slices.Max(segment.Offsets(entries, segment.LogSuffix))
	return l, nil
}

// generator appends to a log whose clock follows the records' timestamps.
type generator struct {
	log   *storage.Log
	clock time.Time
}

func (g *generator) append(c Content) error {
	builder := batch.NewBuilder(batch.Options{})
	base := g.log.LEO()
	g.clock = time.Now().Add(-c.age)
	var pending []byte
	for i := range c.batches {
		g.clock = g.clock.Add(c.age / 2 / time.Duration(c.batches))
		first := i * c.recordsPerBatch
		for index := first; index < first+c.recordsPerBatch; index++ {
			header, record := c.build(index, g.clock.UnixMilli())
			if index == first {
				header.BaseOffset = base + int64(first)
				builder.Reset(header)
			}
			record.Timestamp = g.clock.UnixMilli()
			builder.Append(record)
		}
		built, err := builder.Build()
		if err != nil {
			return err
		}
		pending = append(pending, built...)
		if len(pending) < appendBytes && i < c.batches-1 {
			continue
		}
		if _, err := g.log.AppendAsFollower(pending); err != nil {
			return err
		}
		pending = pending[:0]
		g.log.LastStableOffset(g.log.LEO()) // lets the log forget its ended transactions
	}
	return nil
}

// Link replaces every replica of a topic in a stopped broker's log directory, and counts all records
// as synced and committed. The segments are hard links, so the topic must not be written or truncated.
func (l *Log) Link(logDir, topic string) error { return l.install(logDir, topic, os.Link) }

// Copy is like Link, but gives each replica its own segments.
func (l *Log) Copy(logDir, topic string) error { return l.install(logDir, topic, copyFile) }

func (l *Log) install(logDir, topic string, placeSegment func(from, to string) error) error {
	partitions, err := replicas(logDir, topic)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(l.dir)
	if err != nil {
		return err
	}
	for _, tp := range partitions {
		dir := filepath.Join(logDir, tp.String())
		if err := removeRecords(dir); err != nil {
			return err
		}
		for _, file := range files {
			place := copyFile
			if strings.HasSuffix(file.Name(), segment.LogSuffix) {
				place = placeSegment
			}
			if err := place(filepath.Join(l.dir, file.Name()), filepath.Join(dir, file.Name())); err != nil {
				return err
			}
		}
	}
	return errors.Join(
		setOffsets(filepath.Join(logDir, recoveryPoints), partitions, l.LEO),
		setOffsets(filepath.Join(logDir, highWatermarks), partitions, l.LEO))
}

// replicas returns the partitions of a topic in a log directory, which must have at least one.
func replicas(logDir, topic string) ([]protocol.TopicPartition, error) {
	entries, err := os.ReadDir(logDir)
	if err != nil {
		return nil, err
	}
	var partitions []protocol.TopicPartition
	for _, entry := range entries {
		suffix, found := strings.CutPrefix(entry.Name(), topic+"-")
		index, err := strconv.ParseUint(suffix, 10, 31)
		if found && err == nil {
			partitions = append(partitions, protocol.TopicPartition{Topic: topic, Partition: int32(index)})
		}
	}
	if len(partitions) == 0 {
		return nil, fmt.Errorf("%s has no replica of %s; create the topic first", logDir, topic)
	}
	return partitions, nil
}

// removeRecords leaves only the topic ID in a replica's directory.
func removeRecords(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.Name() != "partition.metadata" {
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
