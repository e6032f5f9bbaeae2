package tier

import (
	"container/list"
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/internal/remote"
)

// indexCache keeps the recently used indexes within a budget. Those being downloaded get as much again.
type indexCache struct {
	budget  int64
	loading *semaphore.Weighted

	mu     sync.Mutex
	used   int64
	byKey  map[string]*list.Element
	recent list.List // of cachedIndex, the oldest first
}

type cachedIndex struct {
	*remote.Index
	key  string
	cost int64
}

// indexOverhead is the memory of a cached index besides its entries, which double when they are parsed.
const indexOverhead = 512

func newIndexCache(budget int64) *indexCache {
	return &indexCache{budget: budget, loading: semaphore.NewWeighted(budget), byKey: make(map[string]*list.Element)}
}

// with passes a segment's index to use, which must not keep it.
func (c *indexCache) with(ctx context.Context, folder remote.Partition, s remote.Segment, use func(*remote.Index)) (err error) {
	entry := cachedIndex{key: folder.Of(s).Prefix + s.MetaName(), cost: min(2*s.IndexBytes+indexOverhead, c.budget)}
	if entry.Index = c.get(entry.key); entry.Index == nil {
		if err := c.loading.Acquire(ctx, entry.cost); err != nil {
			return err
		}
		defer c.loading.Release(entry.cost)
		if entry.Index, err = folder.ReadIndex(ctx, s); err != nil {
			return err
		}
		c.add(entry)
	}
	use(entry.Index)
	return nil
}

func (c *indexCache) get(key string) *remote.Index {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byKey[key]
	if e == nil {
		return nil
	}
	c.recent.MoveToBack(e)
	return e.Value.(cachedIndex).Index
}

func (c *indexCache) add(entry cachedIndex) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey[entry.key] != nil {
		return
	}
	c.byKey[entry.key], c.used = c.recent.PushBack(entry), c.used+entry.cost
	for c.used > c.budget {
		oldest := c.recent.Remove(c.recent.Front()).(cachedIndex)
		delete(c.byKey, oldest.key)
		c.used -= oldest.cost
	}
}
