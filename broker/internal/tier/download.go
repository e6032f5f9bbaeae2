package tier

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
)

// download is one ranged GET from an offset. It outlives the fetch that asked for it. After a
// failure it stays, so that readers can tell how long they have waited.
type download struct {
	owner          *readState
	offset, window int64
	sequential     bool
	ahead          bool // it is dropped if memory is short
	since          time.Time

	// Guarded by cache.mu.
	running         bool
	wanted, retryAt time.Time
	err             error
}

// downloadBackoff is the pause before a download that has brought nothing is repeated. Its end wakes
// the waiting readers, which would otherwise start it again at once.
const downloadBackoff = tick / 2

func (d *download) abandonedLocked() bool { return time.Since(d.wanted) > shortHoldTime }

// isUnreadable reports whether the bucket has responded, and lacks intact records.
func isUnreadable(err error) bool { return remote.IsLost(err) || errors.Is(err, errGap) }

// failsForGood reports whether a read needs an operator. Besides a lost object, that is one which
// an available bucket keeps refusing, as after a lifecycle rule has archived it.
func (s *Service) failsForGood(err error, since time.Time) bool {
	if err == nil || errors.Is(err, errExpired) || errors.Is(err, protocol.ErrNotLeaderForPartition) {
		return false
	}
	return isUnreadable(err) || (time.Since(since) > patience && s.bucketErr() == nil)
}

func (s *Service) download(ctx context.Context, d *download) {
	c, t := s.cache, d.owner.t
	c.mu.Lock()
	abandoned := d.abandonedLocked()
	c.mu.Unlock()
	var err error
	if !abandoned {
		err = t.withManifest(ctx, d.offset, d.offset+1, func(m *remote.Manifest, match int64) error { return s.downloadFrom(ctx, d, m, match) })
	}
	c.mu.Lock()
	// After a later block has failed, the reader that reaches it tries again.
	i, arrived := d.owner.find(d.offset)
	first := d.err == nil
	d.running = false
	switch {
	case !d.ahead && arrived && d.owner.blocks[i].data == nil:
		// Another download has reserved the block and may fail too, so the reader's wait goes on.
		d.err = cmp.Or(err, d.err)
	case err == nil || arrived || d.ahead:
		delete(d.owner.downloads, d.offset)
	default:
		d.err = err
		if !first {
			d.retryAt = time.Now().Add(downloadBackoff)
		}
	}
	if err != nil && !isUnreadable(err) {
		d.owner.shareFailure(err)
	}
	if d.ahead && !arrived {
		d.owner.aheadRetryAt = time.Now().Add(downloadBackoff)
	}
	c.mu.Unlock()
	if !arrived && s.failsForGood(err, d.since) {
		t.noteLost(d.offset, err)
	}
	if err != nil && first && ctx.Err() == nil {
		s.warn(t, err, "cannot read from remote storage")
	}
	t.WakeRemoteReaders()
}

// shareFailure gives the error of a download to the readers that have waited for its blocks.
func (r *readState) shareFailure(err error) {
	for _, d := range r.downloads {
		if _, found := r.find(d.offset); !found && !d.running {
			d.err = cmp.Or(d.err, err)
		}
	}
}

// withManifest calls read with a manifest that matches the log in the range [from, to), and the
// offset at which the match ends. If the known manifest or one of its objects fails, it reloads once.
func (t *partition) withManifest(ctx context.Context, from, to int64, read func(m *remote.Manifest, match int64) error) error {
	try := func(m *remote.Manifest) error {
		log := t.TierState().Log
		if log == nil {
			return protocol.ErrNotLeaderForPartition
		}
		if m == nil {
			return t.gap(from, to)
		}
		if match := m.Match(remote.ReplicaOf(log)); match >= to {
			return read(m, match)
		}
		return t.gap(from, to)
	}
	known := t.known()
	err := try(known)
	if !isUnreadable(err) {
		return err
	}
	m, reloadErr := t.reload(ctx)
	if reloadErr != nil {
		return reloadErr
	}
	if m == known {
		return err
	}
	return try(m)
}

var errExpired = errors.New("the records have expired, and this replica has yet to learn the log start offset")

func (s *Service) downloadFrom(ctx context.Context, d *download, m *remote.Manifest, match int64) error {
	if d.offset < m.LogStartOffset {
		return errExpired
	}
	c, t, segment := s.cache, d.owner.t, m.From(d.offset)[0]
	var blocks []*block
	err := s.indexes.with(ctx, t.folder, segment, func(index *remote.Index) { blocks = d.plan(index, segment, min(match, segment.End)) })
	if err == nil {
		err = s.downloadRate.wait(ctx)
	}
	if err == nil {
		blocks, err = c.reserve(ctx, d, blocks)
	}
	if err != nil || len(blocks) == 0 {
		return err
	}
	ranges, arrived := make([]remote.Block, len(blocks)), 0
	for i, b := range blocks {
		ranges[i] = b.Block
		s.downloadRate.add(b.Size)
	}
	if d.sequential {
		t.WakeRemoteReaders() // a reader that waits can now request the next window
	}
	err = t.folder.ReadBlocks(ctx, segment, ranges, c.buffer, func(i int, data []byte) {
		c.mu.Lock()
		blocks[i].data, blocks[i].wanted, arrived = data, time.Now(), i+1
		c.unpinLocked(blocks[i])
		c.mu.Unlock()
		t.noteIntact(ranges[i])
		t.WakeRemoteReaders()
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range blocks[arrived:] {
		c.dropLocked(b)
		c.unpinLocked(b)
	}
	return err
}

// plan returns the blocks of the download, up to an offset.
func (d *download) plan(index *remote.Index, segment remote.Segment, end int64) (blocks []*block) {
	var size int64
	for _, b := range index.Between(d.offset, end) {
		if size += b.Size; size > d.window && len(blocks) > 0 {
			break
		}
		b.End = min(b.End, end)
		blocks = append(blocks, &block{
			Block: b, owner: d.owner, object: segment.Log, aborted: index.AbortedIn(b), window: d.window, sequential: d.sequential, pins: 1,
		})
	}
	return blocks
}
