package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// LookupTimeout returns remote.list.offsets.request.timeout.ms.
func (s *Service) LookupTimeout() time.Duration {
	return cmp.Or(s.limits.Load().ListOffsetsTimeout, patience)
}

// retry repeats a lookup until its deadline, and returns the error for the client.
func (s *Service) retry(ctx context.Context, lookup func(context.Context) error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.LookupTimeout())
		defer cancel()
	}
	for backoff := wait.NewBackoff(tick/16, tick); ; {
		switch err := lookup(ctx); {
		case err == nil, errors.Is(err, protocol.ErrNotLeaderForPartition):
			return err
		case isUnreadable(err), errors.Is(err, protocol.ErrCorruptMessage):
			return storageError(err)
		case !backoff.Sleep(ctx):
			return fmt.Errorf("%w: remote storage: %s", protocol.ErrRequestTimedOut, err.Error())
		}
	}
}

// UploadedEnd implements replica.Tier.
func (s *Service) UploadedEnd(ctx context.Context, p *replica.Partition) (int64, error) {
	t := s.partition(p)
	err := s.retry(ctx, func(ctx context.Context) (err error) {
		if t.isCurrent(p.TierState().LeaderEpoch) {
			return nil
		}
		if err = s.bucketErr(); err == nil {
			_, err = t.reload(ctx)
		}
		return err
	})
	if m := t.known(); err == nil && m != nil && len(m.Segments) > 0 {
		return m.End, nil
	}
	return -1, err
}

// FindTimestamp implements replica.Tier.
func (s *Service) FindTimestamp(ctx context.Context, p *replica.Partition, timestampMs, below int64) (found storage.TimestampOffset, ok bool, err error) {
	t := s.partition(p)
	err = s.retry(ctx, func(ctx context.Context) error {
		from := p.LogStartOffset()
		if from >= below {
			return nil
		}
		found.Offset = from
		err := t.withManifest(ctx, from, below, func(m *remote.Manifest, _ int64) (err error) {
			found, ok, err = s.search(ctx, t, m.Between(from, below), timestampMs, max(from, m.LogStartOffset))
			return err
		})
		if isUnreadable(err) {
			t.noteLost(max(found.Offset, from), err)
		}
		return err
	})
	return found, ok && found.Offset < below, err
}

// search returns the first record at or after both a time and an offset. If an object is
// unreadable, the result has the offset at which that was found.
func (s *Service) search(ctx context.Context, t *partition, segments []remote.Segment, timestampMs, from int64) (found storage.TimestampOffset, ok bool, err error) {
	if timestampMs == replica.MaxTimestamp {
		// As in a local log, a record below the log start offset counts while its segment exists.
		timestampMs, from = 0, 0
		for _, segment := range segments {
			timestampMs = max(timestampMs, segment.MaxTimestampMs)
		}
	}
	for i := 0; i < len(segments) && !ok && err == nil; i++ {
		if segments[i].MaxTimestampMs >= timestampMs {
			found, ok, err = s.searchSegment(ctx, t, segments[i], timestampMs, from)
		}
	}
	return found, ok, err
}

func (s *Service) searchSegment(ctx context.Context, t *partition, segment remote.Segment, timestampMs, from int64) (found storage.TimestampOffset, ok bool, err error) {
	if err := s.lookups.Acquire(ctx, 1); err != nil {
		return found, false, err
	}
	defer s.lookups.Release(1)
	found.Offset = segment.Base
	var candidates []remote.Block
	err = s.indexes.with(ctx, t.folder, segment, func(index *remote.Index) {
		candidates = slices.DeleteFunc(slices.Clone(index.Between(from, segment.End)), func(b remote.Block) bool { return b.MaxTimestampMs < timestampMs })
	})
	for i := 0; i < len(candidates) && !ok && err == nil; i++ {
		found.Offset = candidates[i].Base
		blocks := storage.Blocks{End: segment.End}
		err = t.folder.ReadBlocks(ctx, segment, candidates[i:i+1], s.cache.buffer, func(_ int, data []byte) { blocks.Data = [][]byte{data} })
		if err == nil {
			t.noteIntact(candidates[i])
			found, ok, err = blocks.OffsetForTimestamp(timestampMs, from)
		}
	}
	return found, ok, err
}
