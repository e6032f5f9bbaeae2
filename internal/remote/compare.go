package remote

import (
	"context"
	"fmt"
	"math"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Difference is the error for a segment that has other records than a log, in the same leader epoch.
// Only two copies of a cluster cause that.
type Difference struct {
	Segment Segment
	// Offset is that of the log's first batch that differs.
	Offset int64
}

func (d *Difference) Error() string {
	return fmt.Sprintf("a second writer has uploaded %s, which has other records than this replica at offset %d", d.Segment.LogName(), d.Offset)
}

// Compare fails with a Difference if a log has other records than a segment between two offsets. It
// downloads the index, and only those blocks whose CRC the log's bytes do not have.
func (p Partition) Compare(ctx context.Context, s Segment, l *storage.Log, from, to int64) error {
	if s.Restored {
		return nil // no log has had its batches
	}
	index, err := p.ReadIndex(ctx, s)
	if err != nil {
		return err
	}
	to = min(to, s.End)
	blocks := index.Between(from, to)
	for i, b := range blocks {
		if err := ctx.Err(); err != nil {
			return err
		}
		first, end := max(from, b.Base), min(to, b.End)
		if local := readLocal(l, first, end, false); int64(len(local)) == b.Size && objectstore.CRC32C(0, local) == b.CRC32C {
			continue
		}
		var stored []byte
		if err := p.ReadBlocks(ctx, s, blocks[i:i+1], newBuffer, func(_ int, data []byte) { stored = data }); err != nil {
			return err
		}
		if offset, found := firstDifference(readLocal(l, first, end, true), stored); found {
			return &Difference{s, offset}
		}
	}
	return nil
}

func newBuffer(size int64) []byte { return make([]byte, size) }

// maxCompareBytes limits the local batches that are compared with a block. Another history can have
// far larger ones at its offsets.
const maxCompareBytes = 4 * BlockBytes

// readLocal returns a log's batches between two offsets, up to the first that is unreadable. What the
// log has lost cannot differ, and the log reports its damage itself.
func readLocal(l *storage.Log, from, to int64, verify bool) (data []byte) {
	for from < to && len(data) < maxCompareBytes {
		// The limit would leave out a batch of another history that reaches beyond it.
		limit := to
		if verify {
			limit = math.MaxInt64
		}
		slice, err := l.Read(from, maxCompareBytes, limit, true)
		if err != nil {
			return data
		}
		if verify && slice.Size() > 0 {
			err = slice.Verify()
		}
		var more []byte
		if err == nil && slice.Size() > 0 {
			more, err = slice.Bytes()
		}
		for b, rest, next := batch.NextStored(more); err == nil && next == nil && b.BaseOffset() < to; b, rest, next = batch.NextStored(rest) {
			data = append(data, b...)
		}
		from = slice.NextOffset()
		slice.Release()
		if err != nil || len(more) == 0 {
			return data
		}
	}
	return data
}

// firstDifference returns the first local batch that shares an offset and its leader epoch with
// another stored batch. Manifest.Match judges different epochs.
func firstDifference(local, stored []byte) (offset int64, found bool) {
	ours, local, ourErr := batch.NextStored(local)
	theirs, stored, theirErr := batch.NextStored(stored)
	for ourErr == nil && theirErr == nil {
		if isOriginal(ours) && isOriginal(theirs) && ours.LeaderEpoch() == theirs.LeaderEpoch() &&
			ours.BaseOffset() < theirs.NextOffset() && theirs.BaseOffset() < ours.NextOffset() &&
			(ours.BaseOffset() != theirs.BaseOffset() || ours.CRC() != theirs.CRC()) {
			return ours.BaseOffset(), true
		}
		if ours.IsLegacy() || (!theirs.IsLegacy() && ours.NextOffset() <= theirs.NextOffset()) {
			ours, local, ourErr = batch.NextStored(local)
		} else {
			theirs, stored, theirErr = batch.NextStored(stored)
		}
	}
	return 0, false
}

// isOriginal reports whether a batch is as it was appended. Replicas of a topic that was once
// compacted can have different remains of a batch.
func isOriginal(b batch.Batch) bool {
	if b.IsLegacy() {
		return false
	}
	_, cleaned := b.DeleteHorizon()
	return !cleaned && b.RecordCount() == b.LastOffsetDelta()+1
}
