package remote

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// A restored partition's first manifest borrows the segments of its origin, so that it serves at
// once. The leader then copies them. Their batches are served in leader epoch 0, and their producers
// are forgotten, because both belong to the origin's history.

// Borrow returns the first manifest of a topic that is restored from m, which lies in a folder.
func (m *Manifest) Borrow(folder Partition, topic string) *Manifest {
	first := &Manifest{
		Topic: topic, LogStartOffset: m.LogStartOffset, End: m.End,
		Epochs: []storage.EpochEntry{{Start: m.LogStartOffset}}, Segments: slices.Clone(m.Segments),
	}
	for i, s := range first.Segments {
		first.Segments[i].Origin, first.Segments[i].Restored = cmp.Or(s.Origin, folder.Prefix), true
	}
	return first
}

// IsBorrowed reports whether the segment's objects belong to another partition.
func (s Segment) IsBorrowed() bool { return s.Origin != "" }

// Of returns the folder that has a segment's objects.
func (p Partition) Of(s Segment) Partition {
	if !s.IsBorrowed() {
		return p
	}
	if storeID, _, _ := strings.Cut(p.Prefix, "/"); p.Source != nil && !strings.HasPrefix(s.Origin, storeID) {
		return Partition{Store: p.Source, Prefix: s.Origin}
	}
	return Partition{Store: p.Store, Prefix: s.Origin}
}

// resetEpochs sets the leader epoch of whole batches to 0. Their CRCs do not cover it.
func resetEpochs(data []byte) {
	for b, rest, err := batch.NextStored(data); err == nil; b, rest, err = batch.NextStored(rest) {
		if !b.IsLegacy() {
			b.SetLeaderEpoch(0)
		}
	}
}

// Adopt copies the objects of a borrowed segment. The store checks them against the index's CRCs.
func (p Partition) Adopt(ctx context.Context, id ID, s Segment) (Segment, error) {
	index, err := p.ReadIndex(ctx, s)
	if err != nil {
		return Segment{}, err
	}
	origin := p.Of(s)
	key := origin.Prefix + s.LogName()
	content := &stream{open: func(position int64) (io.ReadCloser, error) {
		return origin.Store.Get(ctx, key, position, s.Bytes-position)
	}}
	defer content.close()
	body := objectstore.Body{ReaderAt: content, Size: s.Bytes}
	for _, b := range index.Blocks {
		body.CRC32C = objectstore.JoinCRC32C(body.CRC32C, b.CRC32C, b.Size)
	}
	s.Origin, s.Log = "", id
	if err := p.put(ctx, s.LogName(), body); err != nil {
		return Segment{}, WithKey(key, err)
	}
	return p.putMeta(ctx, s, id, index, noProducers())
}

// stream reads an object for one goroutine. Consecutive reads share a request.
type stream struct {
	open     func(position int64) (io.ReadCloser, error)
	body     io.ReadCloser
	position int64
}

func (s *stream) ReadAt(p []byte, position int64) (n int, err error) {
	if s.body == nil || position != s.position {
		s.close()
		if s.body, err = s.open(position); err != nil {
			return 0, err
		}
	}
	n, err = io.ReadFull(s.body, p)
	s.position = position + int64(n)
	return n, err
}

func (s *stream) close() {
	if s.body != nil {
		s.body.Close()
		s.body = nil
	}
}
