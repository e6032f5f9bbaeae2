package tier

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// A download begins with the fetch's size, and doubles for a sequential reader up to maxWindow.
	// Such a reader has up to windowsAhead downloads in front of it.
	maxWindow, windowsAhead = 8 << 20, 6
	// maxDownloads limits the offsets of one partition at which readers wait.
	// Readers that need no download of their own may take only maxWaiters of those places.
	maxDownloads, maxWaiters = 16, 8
)

func (c *cache) window(bytes int64) int64 {
	return max(min(bytes, maxWindow, c.budget/8), remote.BlockBytes)
}

// Read implements replica.Tier.
func (s *Service) Read(p *replica.Partition, offset int64, maxBytes int) (*storage.Blocks, error) {
	t, st, c := s.partition(p), p.TierState(), s.cache
	if st.Log == nil {
		return nil, protocol.ErrNotLeaderForPartition
	}
	localStart, bucketErr, now := st.Log.LocalLogStartOffset(), s.bucketErr(), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.stateLocked(t, st.Truncations)
	i, found := r.find(offset)
	d := r.downloads[offset]
	if found {
		s.readAheadLocked(r, r.blocks[i:], localStart, now)
		if r.blocks[i].data != nil {
			if d != nil && !d.running { // another download has brought the block
				delete(r.downloads, offset)
			}
			return c.serveLocked(r.blocks[i:], c.window(int64(maxBytes))), nil
		}
	}
	if d == nil {
		d = &download{owner: r, offset: offset, window: c.window(int64(maxBytes)), since: now}
		d.sequential = i > 0 && r.blocks[i-1].End == offset && r.blocks[i-1].isFresh(now) && c.hasSpareLocked(0)
		if d.sequential {
			d.window = max(d.window, c.window(2*r.blocks[i-1].window))
		}
	}
	d.wanted = now
	switch {
	case found:
		// Other readers' downloads may reserve the block and fail again and again. This reader's
		// patience must run out all the same.
		r.track(d, maxWaiters)
	case !d.running && !now.Before(d.retryAt):
		s.startLocked(d)
	}
	if err := cmp.Or(d.err, bucketErr); isUnreadable(d.err) || (err != nil && now.Sub(d.since) > patience) {
		return nil, storageError(err)
	}
	return nil, nil
}

// storageError hides any error code of a cause. A consumer must never skip or reset because of the bucket.
func storageError(cause error) error {
	return fmt.Errorf("%w: remote storage: %s", protocol.ErrKafkaStorageError, cause.Error())
}

func (s *Service) startLocked(d *download) {
	if d.owner.track(d, maxDownloads) {
		d.running = true
		s.downloads.Add(d)
	}
}

// track adds a download to those of the partition, and reports false if they have reached a limit.
func (r *readState) track(d *download, limit int) bool {
	if r.downloads[d.offset] == nil && len(r.downloads) >= limit {
		maps.DeleteFunc(r.downloads, func(_ int64, failed *download) bool { return !failed.running && failed.abandonedLocked() })
		if len(r.downloads) >= limit {
			return false
		}
	}
	r.downloads[d.offset] = d
	return true
}

// isFresh reports whether a reader has asked for a block so lately that it would also come back for
// further blocks before they are dropped.
func (b *block) isFresh(now time.Time) bool { return now.Sub(b.wanted) <= shortHoldTime }

// readAheadLocked keeps the blocks that a reader will reach, and requests more for a sequential one.
func (s *Service) readAheadLocked(r *readState, blocks []*block, localStart int64, now time.Time) {
	last, ahead, fast := blocks[0], int64(0), blocks[0].isFresh(now)
	for i, b := range blocks {
		if (i > 0 && b.Base != last.End) || ahead > (windowsAhead+1)*maxWindow {
			break
		}
		b.wanted, last, ahead = now, b, ahead+b.Size
	}
	window := s.cache.window(2 * last.window)
	due := fast && last.sequential && ahead < windowsAhead*blocks[0].window && last.End < localStart
	if due && r.downloads[last.End] == nil && !now.Before(r.aheadRetryAt) && s.cache.hasSpareLocked(window) {
		s.startLocked(&download{owner: r, offset: last.End, window: window, sequential: true, ahead: true, since: now, wanted: now})
	}
}

// serveLocked pins the first block, and those that follow it in the same object up to a size.
func (c *cache) serveLocked(blocks []*block, maxBytes int64) *storage.Blocks {
	n := 1
	for size := int64(0); n < len(blocks) && size < maxBytes; n++ { // the read may begin late in the first block
		b, previous := blocks[n], blocks[n-1]
		size += b.Size
		if b.data == nil || b.object != previous.object || b.Base != previous.End || b.Position != previous.Position+previous.Size {
			break
		}
	}
	blocks = slices.Clone(blocks[:n])
	out := &storage.Blocks{Data: make([][]byte, n), End: blocks[n-1].End}
	for i, b := range blocks {
		c.pinLocked(b)
		out.Data[i], out.Aborted = b.data, append(out.Aborted, b.aborted...)
	}
	slices.SortFunc(out.Aborted, func(a, b producer.AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	out.Aborted = slices.Compact(out.Aborted)
	c.served[out] = time.Now()
	out.Done = func(next int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.served, out)
		for _, b := range blocks {
			b.read, b.paused = b.End <= next, false
			c.unpinLocked(b)
		}
	}
	return out
}
