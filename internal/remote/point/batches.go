package point

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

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

// Batches passes the batches of a partition that end above an offset to each, in order and with magic 2.
// A batch may be changed, and is valid only during the call.
func (b Backup) Batches(ctx context.Context, t *Topic, index int32, from int64, each func(batch.Batch) error) error {
	p := t.Partitions[index]
	s := splitter{next: max(from, p.Start), each: each}
	if s.next < p.From {
		m, err := b.Manifest(ctx, t, index)
		if err != nil {
			return err
		}
		for _, segment := range m.From(s.next) {
			if err := s.readSegment(ctx, b.Partition(t.UUID(), index), segment); err != nil {
				return err
			}
		}
	}
	for _, listed := range Above(p.Extents, s.next) {
		extents, err := b.Expand(ctx, listed, s.next)
		if err != nil {
			return err
		}
		for _, e := range extents {
			s.end = e.End
			rest, err := b.read(ctx, e.Range, s.split)
			if err != nil {
				return err
			}
			if len(rest) > 0 {
				return invalid(b.DataKey(e.Object), errors.New("an extent ends inside a batch"))
			}
		}
	}
	return nil
}

// splitter passes on the batches between two offsets.
type splitter struct {
	next, end int64
	each      func(batch.Batch) error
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
	if err != nil {
		return err
	}
	var buf []byte
	buffer := func(size int64) []byte {
		reuse.Overwrite(buf)
		buf = slices.Grow(buf[:0], int(size))[:size]
		return buf
	}
	s.end = segment.End
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed error
	err = folder.ReadBlocks(ctx, segment, index.Between(s.next, s.end), buffer, func(_ int, data []byte) {
		if failed == nil {
			_, failed = s.split(data)
		}
		if failed != nil {
			cancel()
		}
	})
	if failed != nil {
		return failed
	}
	return err
}
