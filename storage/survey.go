package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/producer"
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

// Transactions reports whether the replica shows signs of transactions, and
// returns the first offsets of the open ones in ascending order. It reads the
// latest producer snapshot and the batch headers after it.
func (r ReplicaFiles) Transactions() (used bool, open []int64, err error) {
	aborted, err := r.offsets(segment.TxnIndexSuffix)
	if err != nil {
		return false, nil, err
	}
	producers, from, err := r.latestSnapshot()
	if err != nil {
		return false, nil, err
	}
	used = len(aborted) > 0
	first := make(map[int64]int64) // by producer ID
	for _, p := range producers {
		used = used || p.CoordinatorEpoch >= 0
		if p.TxnFirstOffset != producer.NoTxn {
			first[p.ID] = p.TxnFirstOffset
		}
	}
	err = r.scan(from, func(_ *segment.Scanner, b batch.Batch) error {
		if !b.IsTransactional() {
			return nil
		}
		used = true
		if b.IsControl() {
			delete(first, b.ProducerID())
		} else if _, ok := first[b.ProducerID()]; !ok {
			first[b.ProducerID()] = b.BaseOffset()
		}
		return nil
	})
	return used || len(first) > 0, slices.Sorted(maps.Values(first)), err
}

// EachRecord calls fn for every record except control records, in log order.
func (r ReplicaFiles) EachRecord(fn func(batch.Record) error) error {
	return r.scan(0, func(s *segment.Scanner, header batch.Batch) error {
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

// latestSnapshot returns the latest valid producer snapshot and its offset.
func (r ReplicaFiles) latestSnapshot() ([]producer.Entry, int64, error) {
	offsets, err := r.offsets(segment.SnapshotSuffix)
	for _, offset := range slices.Backward(offsets) {
		data, err := os.ReadFile(filepath.Join(r.path, segment.FileName(offset, segment.SnapshotSuffix)))
		if err != nil {
			return nil, 0, err
		}
		if producers, err := producer.ParseSnapshot(data); err == nil {
			return producers, offset, nil
		}
	}
	return nil, 0, err
}

// scan visits the header of each batch from an offset on.
func (r ReplicaFiles) scan(from int64, visit func(*segment.Scanner, batch.Batch) error) error {
	bases, err := r.offsets(segment.LogSuffix)
	if err != nil {
		return err
	}
	for i, base := range bases {
		last := i == len(bases)-1
		if !last && bases[i+1] <= from {
			continue
		}
		// The active segment may end in a partial write.
		if err := r.scanSegment(base, from, visit); err != nil && !(last && segment.IsDamage(err)) {
			return fmt.Errorf("read %s: %w", r.path, err)
		}
	}
	return nil
}

func (r ReplicaFiles) scanSegment(base, from int64, visit func(*segment.Scanner, batch.Batch) error) error {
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
	if e, ok := r.indexEntryBefore(base, from); ok {
		if _, err := s.Jump(e); err != nil {
			return err
		}
	}
	for {
		b, err := s.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && b.BaseOffset() >= from {
			err = visit(s, b)
		}
		if err != nil {
			return err
		}
	}
}

// indexEntryBefore searches a segment's offset index for the last entry below an
// offset. The result is only a hint, which scanner.jump verifies.
func (r ReplicaFiles) indexEntryBefore(base, offset int64) (found segment.Entry, ok bool) {
	f, err := os.Open(filepath.Join(r.path, segment.FileName(base, segment.IndexSuffix)))
	if err != nil {
		return segment.Entry{}, false
	}
	defer f.Close()
	var raw [8]byte
	sort.Search(math.MaxInt32/len(raw), func(i int) bool {
		_, err := f.ReadAt(raw[:], int64(i*len(raw)))
		e := segment.Entry{Key: int64(binary.BigEndian.Uint32(raw[:])), Value: int64(binary.BigEndian.Uint32(raw[4:]))}
		// Position 0 marks the preallocated rest of an active index.
		if err != nil || e.Value == 0 || base+e.Key >= offset {
			return true
		}
		found, ok = e, true
		return false
	})
	return found, ok
}
