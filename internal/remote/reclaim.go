package remote

import (
	"context"
	"fmt"
	"slices"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Reclaim returns a manifest that reaches a matching leader's local records again, with abandoned
// segments. That is needed if another leader has overwritten what this one had offloaded. It returns
// nil if the abandoned segments do not have all the missing records. producers is the snapshot at
// r.LocalStart.
func (w *Writer) Reclaim(ctx context.Context, r Replica, producers []byte) (*Manifest, error) {
	found, err := w.Reclaimable(ctx, r)
	if len(found) == 0 {
		return nil, err
	}
	if found[0].End > r.LocalStart { // its later records may be from another history
		if found[0], err = w.Shorten(ctx, w.NextUpload(), found[0], r.LocalStart, producers); err != nil {
			return nil, err
		}
	}
	slices.Reverse(found)
	next := w.Manifest.Cut(r, max(found[0].Base, w.Manifest.LogStartOffset)).Next(r, w.Epoch, found...)
	next.Abandoned = slices.DeleteFunc(next.Abandoned, func(s Segment) bool { return slices.Contains(found, s) })
	return &next, nil
}

// Reclaimable returns the segments that Reclaim would use, the newest first. It needs no takeover.
// A leader repeats the search in each round while it has a gap, so the writer downloads each epoch only once.
func (w *Writer) Reclaimable(ctx context.Context, r Replica) ([]Segment, error) {
	found, err := w.searchAbandoned(ctx, r)
	for _, s := range found {
		switch err := w.CheckObjects(ctx, s); {
		case IsLost(err):
			// Its epoch may have been read before the loss. A download shows whether the segment is still usable.
			clear(w.epochs)
			return w.searchAbandoned(ctx, r)
		case err != nil:
			return nil, err
		}
	}
	return found, err
}

// searchAbandoned is Reclaimable, but trusts the epochs that the writer remembers.
func (w *Writer) searchAbandoned(ctx context.Context, r Replica) (found []Segment, _ error) {
	m := w.Manifest
	// The segments were in one manifest when the replica offloaded them, so each ends where the next begins.
	from := r.LocalStart
	for from > max(m.LogStartOffset, r.LogStartOffset) && !slices.ContainsFunc(m.Segments, func(s Segment) bool { return s.End == from }) {
		s, ok, err := w.abandonedUpTo(ctx, r, from)
		if !ok {
			return nil, err
		}
		found, from = append(found, s), s.Base
	}
	return found, nil
}

// abandonedUpTo finds an abandoned segment that has a replica's records just below an offset. Only
// the one at the local log start offset may have later records too.
func (w *Writer) abandonedUpTo(ctx context.Context, r Replica, end int64) (_ Segment, ok bool, _ error) {
	want := storage.EpochAt(r.Epochs, end-1)
	for _, s := range w.Manifest.Abandoned {
		// The batches of a restored segment have the epochs of another partition.
		if want < 0 || s.Restored || s.Base >= end || s.End < end || (s.End > end && end < r.LocalStart) {
			continue
		}
		// Logs with the same leader epoch at an offset have the same records up to it (KIP-101).
		switch epoch, err := w.epochAt(ctx, segmentOffset{s, end - 1}); {
		case err == nil && epoch == want:
			return s, true, nil
		case err != nil && !IsLost(err):
			return Segment{}, false, err
		}
	}
	return Segment{}, false, nil
}

// segmentOffset is one of a segment's offsets.
type segmentOffset struct {
	segment Segment
	offset  int64
}

// epochAt remembers the results of readEpoch. It remembers no failure, because an operator may
// restore a lost object.
func (w *Writer) epochAt(ctx context.Context, at segmentOffset) (protocol.LeaderEpoch, error) {
	if epoch, ok := w.epochs[at]; ok {
		return epoch, nil
	}
	epoch, err := w.readEpoch(ctx, at.segment, at.offset)
	if err != nil {
		return 0, err
	}
	if w.epochs == nil {
		w.epochs = make(map[segmentOffset]protocol.LeaderEpoch)
	}
	w.epochs[at] = epoch
	return epoch, nil
}

// readEpoch downloads the leader epoch of one of a segment's offsets.
func (p Partition) readEpoch(ctx context.Context, s Segment, offset int64) (protocol.LeaderEpoch, error) {
	index, err := p.ReadIndex(ctx, s)
	if err != nil {
		return 0, err
	}
	var block []byte
	buffer := func(size int64) []byte { return make([]byte, size) }
	if err := p.ReadBlocks(ctx, s, index.Between(offset, offset+1), buffer, func(_ int, data []byte) { block = data }); err != nil {
		return 0, err
	}
	for b, rest, err := batch.NextStored(block); err == nil; b, rest, err = batch.NextStored(rest) {
		if b.NextOffset() > offset {
			return protocol.LeaderEpoch(b.LeaderEpoch()), nil
		}
	}
	return 0, p.failed(s.LogName(), fmt.Errorf("%w: it lacks offset %d", ErrDamaged, offset))
}
