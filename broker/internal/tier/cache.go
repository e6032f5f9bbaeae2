package tier

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

const (
	// holdTime is how long a block stays after a reader has last asked for it. While downloads wait
	// for memory, that is shortHoldTime.
	holdTime, shortHoldTime = 30 * time.Second, 5 * time.Second
	// pausedHoldTime is how long a block stays for a reader that has paused, if nothing needs its memory.
	pausedHoldTime = time.Hour
	// stuckTime is how long the first download waits for memory before responses lose theirs. The
	// blocks that nobody asks for have expired by then.
	stuckTime = shortHoldTime + 2*tick
	// maxConsumedBytes limits the blocks that stay for a second reader, or for one that has paused. It is
	// fixed, because it is what a broker keeps while nobody reads.
	maxConsumedBytes = 32 << 20
	// Buffers come in multiples of bufferStep, and are reused up to bufferClasses of those.
	bufferStep, bufferClasses = 16 << 10, 128
)

// cache holds downloaded blocks within a budget. Memory is reserved before a download, and a block
// is not evicted for another before it has been read.
type cache struct {
	budget  int64
	turn    *semaphore.Weighted // orders the downloads that wait for memory
	freed   chan struct{}       // size 1
	buffers [bufferClasses + 1]reuse.Pool

	mu   sync.Mutex
	used int64
	// starvedSince is when the first download began to wait for memory, or zero.
	starvedSince time.Time
	// served holds the blocks that responses use, and since when.
	served map[*storage.Blocks]time.Time
	// consumed holds the blocks that are not in use and may be evicted, the oldest first.
	consumed      list.List
	consumedBytes int64
	partitions    map[*partition]*readState
}

// readState holds the blocks and downloads of one partition.
type readState struct {
	t           *partition
	truncations int      // of the replica; the blocks are valid only until the next
	blocks      []*block // sorted, without overlap
	downloads   map[int64]*download
	// aheadRetryAt pauses reading ahead after an attempt has failed or found no memory.
	aheadRetryAt time.Time
}

// block is a remote.Block in memory, or on its way. It may serve fewer offsets than it holds.
type block struct {
	remote.Block
	owner   *readState
	object  remote.ID
	aborted []producer.AbortedTxn
	// window is the size of its download. sequential is set if that continued another.
	window     int64
	sequential bool

	data   []byte // nil until it has arrived
	pins   int    // responses, or the download
	wanted time.Time
	// read is set if the block may be evicted. With paused, that is only because its reader takes long.
	read, paused, dropped bool
	element               *list.Element // in consumed
}

func bufferClass(size int64) int64 { return (size + bufferStep - 1) / bufferStep }

func (b *block) cost() int64 {
	return bufferClass(b.Size)*bufferStep + int64(cap(b.aborted))*producer.TxnEntrySize
}

func newCache(budget int64) *cache {
	return &cache{
		budget: budget, turn: semaphore.NewWeighted(1), freed: make(chan struct{}, 1),
		partitions: make(map[*partition]*readState), served: make(map[*storage.Blocks]time.Time),
	}
}

func (c *cache) buffer(size int64) []byte {
	class := bufferClass(size)
	if class <= bufferClasses {
		if data, ok := c.buffers[class].Get().(*[]byte); ok {
			return (*data)[:size]
		}
	}
	return make([]byte, size, class*bufferStep)
}

// stateLocked returns the state of a partition that has been truncated that often.
func (c *cache) stateLocked(t *partition, truncations int) *readState {
	r := c.partitions[t]
	if r != nil && r.truncations >= truncations {
		return r
	}
	for r != nil && len(r.blocks) > 0 {
		c.dropLocked(r.blocks[0])
	}
	r = &readState{t: t, truncations: truncations, downloads: make(map[int64]*download)}
	c.partitions[t] = r
	return r
}

// find returns the index of the first block that ends above an offset, and whether it holds the offset.
func (r *readState) find(offset int64) (int, bool) {
	i := sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].End > offset })
	return i, i < len(r.blocks) && r.blocks[i].Base <= offset
}

func (c *cache) pinLocked(b *block) {
	b.pins++
	if b.element != nil {
		c.consumed.Remove(b.element)
		b.element, c.consumedBytes = nil, c.consumedBytes-b.cost()
	}
}

func (c *cache) unpinLocked(b *block) {
	switch b.pins--; {
	case b.pins > 0:
		return
	case b.dropped:
		if class := bufferClass(b.Size); b.data != nil && class <= bufferClasses {
			c.buffers[class].Put(new(b.data))
		}
		b.data, c.used = nil, c.used-b.cost()
	case b.read:
		b.element, c.consumedBytes = c.consumed.PushBack(b), c.consumedBytes+b.cost()
		for c.consumedBytes > maxConsumedBytes && c.evictLocked() {
		}
	}
	wait.Signal(c.freed)
}

// dropLocked removes a block. Its memory is free once nothing uses it.
func (c *cache) dropLocked(b *block) {
	if b.dropped {
		return
	}
	c.pinLocked(b)
	i, _ := b.owner.find(b.Base)
	b.owner.blocks, b.dropped = slices.Delete(b.owner.blocks, i, i+1), true
	c.unpinLocked(b)
}

func (c *cache) evictLocked() bool {
	oldest := c.consumed.Front()
	if oldest != nil {
		c.dropLocked(oldest.Value.(*block))
	}
	return oldest != nil
}

// hasSpareLocked reports whether memory may be used to read ahead.
func (c *cache) hasSpareLocked(bytes int64) bool {
	return c.starvedSince.IsZero() && c.used-c.consumedBytes+bytes <= c.budget*3/4
}

// reserve waits for memory, and adds the first of a download's blocks that are not there yet. The
// caller must unpin each. It returns none if the download is no longer needed.
func (c *cache) reserve(ctx context.Context, d *download, blocks []*block) ([]*block, error) {
	if !d.ahead {
		if err := c.turn.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer c.turn.Release(1)
	}
	for {
		c.mu.Lock()
		reserved, ok := c.tryReserveLocked(d, blocks)
		switch {
		case d.ahead:
		case ok:
			c.starvedSince = time.Time{}
		case c.starvedSince.IsZero():
			c.starvedSince = time.Now()
		}
		c.mu.Unlock()
		if ok || d.ahead || !wait.Receive(ctx, c.freed) {
			return reserved, ctx.Err()
		}
	}
}

func (c *cache) tryReserveLocked(d *download, blocks []*block) (_ []*block, ok bool) {
	r := d.owner
	at, present := r.find(d.offset)
	if present || c.partitions[r.t] != r || d.abandonedLocked() {
		return nil, true
	}
	// A block at the end of a replica's log serves only a part of its offsets.
	if at > 0 {
		blocks[0].Base = max(blocks[0].Base, r.blocks[at-1].End)
	}
	if at < len(r.blocks) {
		next := r.blocks[at].Base
		blocks = blocks[:sort.Search(len(blocks), func(i int) bool { return blocks[i].Base >= next })]
		blocks[len(blocks)-1].End = min(blocks[len(blocks)-1].End, next)
	}
	var cost int64
	for _, b := range blocks {
		cost += b.cost()
	}
	if d.ahead && !c.hasSpareLocked(cost) {
		return nil, false
	}
	for c.used+cost > c.budget && c.evictLocked() {
	}
	if c.used > 0 && c.used+cost > c.budget { // a larger batch than the budget gets it alone
		return nil, false
	}
	at, _ = r.find(d.offset)
	r.blocks, c.used = slices.Insert(r.blocks, at, blocks...), c.used+cost
	return blocks, true
}

// stalled returns the old responses once a download is stuck. Their clients have stopped reading.
func (c *cache) stalled(now time.Time) (all []*storage.Blocks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.starvedSince.IsZero() || now.Sub(c.starvedSince) <= stuckTime {
		return nil
	}
	for blocks, since := range c.served {
		if now.Sub(since) > shortHoldTime {
			all = append(all, blocks)
		}
	}
	return all
}

// expire drops what no reader has asked for lately. It returns the partitions with failed or slow
// downloads, whose readers should ask again.
func (c *cache) expire(now time.Time) (waiting []*partition) {
	for _, blocks := range c.stalled(now) {
		blocks.Revoke()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	hold := holdTime
	if !c.starvedSince.IsZero() {
		hold = shortHoldTime
	}
	for t, r := range c.partitions {
		for _, b := range slices.Clone(r.blocks) {
			switch idle := now.Sub(b.wanted); {
			case b.pins > 0, b.dropped, idle <= hold, b.paused && idle <= pausedHoldTime:
			case b.read || b.sequential:
				c.dropLocked(b)
			default: // its reader may need max.poll.interval.ms or longer to come back
				c.pinLocked(b)
				b.read, b.paused = true, true
				c.unpinLocked(b)
			}
		}
		maps.DeleteFunc(r.downloads, func(_ int64, d *download) bool { return !d.running && now.Sub(d.wanted) > holdTime })
		if len(r.downloads) > 0 {
			waiting = append(waiting, t)
		} else if len(r.blocks) == 0 {
			delete(c.partitions, t)
		}
	}
	slices.SortFunc(waiting, byFolder)
	return waiting
}
