package point

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol/batch"
)

// Manifest downloads the manifest of a tiered partition, with only the segments that the point needs.
func (b Backup) Manifest(ctx context.Context, t *Topic, index int32) (*remote.Manifest, error) {
	p, folder := t.Partitions[index], b.Partition(t.UUID(), index)
	m, err := folder.ReadManifest(ctx, *p.Manifest)
	if err != nil {
		return nil, err
	}
	if m.LogStartOffset > p.Start || m.End != p.From {
		return nil, invalid(folder.Prefix+m.ID.ManifestName(), fmt.Errorf("it does not hold the offsets %d to %d", p.Start, p.From-1))
	}
	m.LogStartOffset, m.Segments, m.Abandoned = p.Start, m.From(p.Start), nil
	return m, nil
}

// Lenders returns the IDs of the stores from which a partition borrows segments.
func (b Backup) Lenders(ctx context.Context, t *Topic, index int32) (stores []string, _ error) {
	if t.Partitions[index].Manifest == nil {
		return nil, nil
	}
	m, err := b.Manifest(ctx, t, index)
	if err != nil {
		return nil, err
	}
	for _, s := range m.Segments {
		if store, _, _ := strings.Cut(s.Origin, "/"); s.IsBorrowed() && !slices.Contains(stores, store) {
			stores = append(stores, store)
		}
	}
	return stores, nil
}

// Batches passes the batches of a partition that end above an offset to each, in order and with magic 2.
// A batch may be changed, and is valid only during the call.
func (b Backup) Batches(ctx context.Context, t *Topic, index int32, from int64, each func(batch.Batch) error) error {
	return b.readPartition(ctx, t, index, &splitter{next: from, each: each})
}

// readPartition reads a partition from s.next on.
func (b Backup) readPartition(ctx context.Context, t *Topic, index int32, s *splitter) error {
	p := t.Partitions[index]
	if s.next = max(s.next, p.Start); s.next < p.From {
		if err := s.skipLost(p.Start, p.From, b.readSegments(ctx, t, index, s)); err != nil {
			return err
		}
	}
	s.segment, s.index = remote.Segment{}, nil
	for _, listed := range Above(p.Extents, s.next) {
		extents, err := b.Expand(ctx, listed, s.next)
		if err := s.skipLost(listed.Base, listed.End, err); err != nil {
			return err
		}
		for _, e := range extents {
			s.end = e.End
			rest, err := b.read(ctx, e.Range, s.split)
			if len(rest) > 0 {
				err = invalid(b.DataKey(e.Object), errors.New("an extent ends inside a batch"))
			}
			if err := s.skipLost(e.Base, e.End, err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b Backup) readSegments(ctx context.Context, t *Topic, index int32, s *splitter) error {
	m, err := b.Manifest(ctx, t, index)
	if err != nil {
		return err
	}
	for _, segment := range m.From(s.next) {
		err := s.readSegment(ctx, b.Partition(t.UUID(), index), segment)
		if err := s.skipLost(segment.Base, segment.End, err); err != nil {
			return err
		}
	}
	return nil
}

// splitter passes on the batches between two offsets.
type splitter struct {
	next, end int64
	each      func(batch.Batch) error
	// lost, if set, takes the offsets that a missing or damaged object had, and reading continues.
	lost func(base, end int64, cause error) error

	// These describe the tiered segment that has the current batch. index is nil for an extent.
	segment remote.Segment
	index   *remote.Index
}

// skipLost returns the error of reading a range of offsets, unless it is a loss that s accepts.
func (s *splitter) skipLost(base, end int64, err error) error {
	if s.lost == nil || !remote.IsLost(err) {
		return err
	}
	if base = max(base, s.next); base < end {
		s.next = end
		return s.lost(base, end, err)
	}
	return nil
}

// split consumes the whole batches at the start of data.
func (s *splitter) split(data []byte) (consumed int, _ error) {
	for rest := data; len(rest) >= batch.FrameSize; rest = data[consumed:] {
		size := batch.FrameSize + int64(binary.BigEndian.Uint32(rest[batch.FrameSize-4:]))
		if size > int64(len(rest)) {
			break
		}
		b, _, err := batch.Upconvert(rest[:size])
		if err == nil && b.NextOffset() > s.next && b.BaseOffset() < s.end {
			s.next = b.NextOffset()
			err = s.each(b)
		}
		if err != nil {
			return 0, err
		}
		consumed += int(size)
	}
	return consumed, nil
}

func (s *splitter) readSegment(ctx context.Context, folder remote.Partition, segment remote.Segment) error {
	index, err := folder.ReadIndex(ctx, segment)
	// Only the index has the outcomes of a restored segment's transactions.
	if s.lost != nil && remote.IsLost(err) && !segment.Restored {
		return s.readUnindexed(ctx, folder, segment)
	} else if err != nil {
		return err
	}
	s.segment, s.index, s.end = segment, index, segment.End
	for blocks := index.Between(s.next, s.end); len(blocks) > 0; {
		intact, err := s.readBlocks(ctx, folder, blocks)
		if s.lost == nil || !errors.Is(err, remote.ErrDamaged) {
			return err
		}
		// Each block has its own CRC, so those after a damaged one may be intact.
		if err := s.skipLost(blocks[intact].Base, min(blocks[intact].End, s.end), err); err != nil {
			return err
		}
		blocks = blocks[intact+1:]
	}
	return nil
}

// maxUnindexedBatch limits what a damaged length can make readUnindexed allocate.
const maxUnindexedBatch = 128 << 20

// readUnindexed reads a segment whose index is lost, up to the first batch that is damaged.
func (s *splitter) readUnindexed(ctx context.Context, folder remote.Partition, segment remote.Segment) error {
	key := folder.Prefix + segment.LogName()
	body, err := folder.Store.Get(ctx, key, 0, segment.Bytes)
	if err != nil {
		return remote.WithKey(key, err)
	}
	defer body.Close()
	s.segment, s.index, s.end = segment, nil, segment.End
	var buf []byte
	for next := segment.Base; next < segment.End; {
		buf = slices.Grow(buf[:0], batch.FrameSize)[:batch.FrameSize]
		err := remote.Fill(body, buf)
		if size := int(binary.BigEndian.Uint32(buf[batch.FrameSize-4:])); err == nil && size <= maxUnindexedBatch {
			buf = slices.Grow(buf, size)[:batch.FrameSize+size]
			err = remote.Fill(body, buf[batch.FrameSize:])
		}
		if err != nil && err != io.EOF {
			return remote.WithKey(key, err)
		}
		// A batch's CRC does not cover its offset.
		b, _, damage := batch.Upconvert(buf)
		if err != nil || damage != nil || b.CheckCRC() != nil || b.BaseOffset() != next {
			return invalid(key, fmt.Errorf("its index is lost, and it has no valid batch at offset %d", next))
		}
		next = b.NextOffset()
		if _, err := s.split(b); err != nil {
			return err
		}
	}
	return nil
}

// readBlocks returns how many blocks it has passed on.
func (s *splitter) readBlocks(ctx context.Context, folder remote.Partition, blocks []remote.Block) (passed int, _ error) {
	var buf []byte
	buffer := func(size int64) []byte {
		reuse.Overwrite(buf)
		buf = slices.Grow(buf[:0], int(size))[:size]
		return buf
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed error
	err := folder.ReadBlocks(ctx, s.segment, blocks, buffer, func(i int, data []byte) {
		if failed != nil {
			return
		}
		if _, failed = s.split(data); failed != nil {
			cancel()
		} else {
			passed = i + 1
		}
	})
	return passed, cmp.Or(failed, err)
}
