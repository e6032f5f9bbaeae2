package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/segment"
)

// ReplicaFiles gives read-only access to a replica's directory. Unlike OpenLog it
// takes no lock and repairs nothing, so it suits a directory that Kafka still owns.
type ReplicaFiles struct {
	Partition protocol.TopicPartition
	path      string
}

// ListReplicaFiles returns the current replicas in a log directory.
func ListReplicaFiles(dir string) ([]ReplicaFiles, error) {
	entries, err := os.ReadDir(dir)
	var replicas []ReplicaFiles
	for _, entry := range entries {
		if tp, kind := parseDirName(entry.Name()); kind == dirLog && !entry.Type().IsRegular() {
			replicas = append(replicas, ReplicaFiles{tp, filepath.Join(dir, entry.Name())})
		}
	}
	return replicas, err
}

// EachRecord calls fn for every record except control records, in log order.
func (r ReplicaFiles) EachRecord(fn func(batch.Record) error) error {
	return r.scan(func(s *segment.Scanner, header batch.Batch) error {
		if header.IsControl() {
			return nil
		}
		b, err := s.Records(header)
		if err != nil {
			return err
		}
		return b.Each(fn)
	})
}

// offsets returns the offsets in the names of the files with a suffix, ascending.
func (r ReplicaFiles) offsets(suffix string) ([]int64, error) {
	entries, err := os.ReadDir(r.path)
	var offsets []int64
	for _, entry := range entries {
		if offset, ok := segment.ParseFileName(entry.Name(), suffix); ok {
			offsets = append(offsets, offset)
		}
	}
	return offsets, err
}

// scan visits the header of each batch.
func (r ReplicaFiles) scan(visit func(*segment.Scanner, batch.Batch) error) error {
	bases, err := r.offsets(segment.LogSuffix)
	if err != nil {
		return err
	}
	for i, base := range bases {
		last := i == len(bases)-1
		// The active segment may end in a partial write.
		if err := r.scanSegment(base, visit); err != nil && !(last && segment.IsDamage(err)) {
			return fmt.Errorf("read %s: %w", r.path, err)
		}
	}
	return nil
}

func (r ReplicaFiles) scanSegment(base int64, visit func(*segment.Scanner, batch.Batch) error) error {
	f, err := os.Open(filepath.Join(r.path, segment.FileName(base, segment.LogSuffix)))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	s := &segment.Scanner{File: f, Dir: r.path, Base: base, End: info.Size(), Buffer: buf[:0]}
	for {
		b, err := s.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(s, b)
		}
		if err != nil {
			return err
		}
	}
}
