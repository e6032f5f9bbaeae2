package remotecheck

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// memo computes the value of each key once. It is safe for concurrent use.
type memo[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]func() (V, error)
}

func (m *memo[K, V]) get(key K, compute func() (V, error)) (V, error) {
	m.mu.Lock()
	if m.values == nil {
		m.values = make(map[K]func() (V, error))
	}
	if m.values[key] == nil {
		m.values[key] = sync.OnceValues(compute)
	}
	value := m.values[key]
	m.mu.Unlock()
	return value()
}

// objects checks each segment once. The segments must be from before its first use.
type objects struct {
	crc      bool
	listings memo[string, map[string]int64]
	segments memo[[2]string, []Fault]
}

// sizes lists a folder.
func (o *objects) sizes(ctx context.Context, store objectstore.Store, prefix string) (map[string]int64, error) {
	return o.listings.get(prefix, func() (map[string]int64, error) {
		sizes := make(map[string]int64)
		return sizes, retry(ctx, remote.IsLost, func() error {
			listed, err := store.List(ctx, objectstore.Query{Prefix: prefix})
			for _, object := range listed {
				sizes[object.Key] = object.Size
			}
			return err
		})
	})
}

// keysOf returns the keys of a segment's batches and index, which may be borrowed.
func keysOf(folder remote.Partition, s remote.Segment) [2]string {
	prefix := folder.Of(s).Prefix
	return [2]string{prefix + s.LogName(), prefix + s.MetaName()}
}

// checkSegments returns the faults up to the first error that says nothing about an object.
func (o *objects) checkSegments(ctx context.Context, folder remote.Partition, segments []remote.Segment) (faults []Fault, _ error) {
	for _, s := range segments {
		found, err := o.segments.get(keysOf(folder, s), func() ([]Fault, error) { return o.checkSegment(ctx, folder, s) })
		if faults = append(faults, found...); err != nil {
			return faults, err
		}
	}
	return faults, nil
}

func (o *objects) checkSegment(ctx context.Context, folder remote.Partition, s remote.Segment) (faults []Fault, _ error) {
	owner, keys := folder.Of(s), keysOf(folder, s)
	sizes, err := o.sizes(ctx, owner.Store, owner.Prefix)
	if err != nil {
		return nil, err
	}
	logErr := checkSize(sizes, keys[0], sizes[keys[0]] == s.Bytes)
	metaErr := checkSize(sizes, keys[1], sizes[keys[1]] > s.IndexBytes)
	var index *remote.Index
	if o.crc && metaErr == nil {
		index, metaErr = readMeta(ctx, folder, s)
	}
	if index != nil && logErr == nil {
		logErr = readLog(ctx, folder, s, index)
	}
	for i, err := range []error{logErr, metaErr} {
		if remote.IsLost(err) {
			faults = append(faults, Fault{s.Base, s.End, keys[i], err.Error()})
		} else if err != nil {
			return faults, err
		}
	}
	return faults, nil
}

func checkSize(sizes map[string]int64, key string, fits bool) error {
	switch size, ok := sizes[key]; {
	case !ok:
		return fmt.Errorf("%s: %w", key, objectstore.ErrNotFound)
	case !fits:
		return fmt.Errorf("%s: %w: its size of %d bytes is wrong", key, remote.ErrDamaged, size)
	}
	return nil
}

// readMeta returns an intact index even if the producer snapshot is damaged.
func readMeta(ctx context.Context, folder remote.Partition, s remote.Segment) (index *remote.Index, err error) {
	err = retry(ctx, remote.IsLost, func() error {
		x, err := folder.ReadIndex(ctx, s)
		if err == nil {
			index = x
			_, err = folder.ReadProducers(ctx, s)
		}
		return err
	})
	return index, err
}

func readLog(ctx context.Context, folder remote.Partition, s remote.Segment, index *remote.Index) error {
	var block []byte
	buffer := func(size int64) []byte {
		block = slices.Grow(block, int(size))
		return block[:size]
	}
	return retry(ctx, remote.IsLost, func() error { return folder.ReadBlocks(ctx, s, index.Blocks, buffer, func(int, []byte) {}) })
}

const attempts, retryPause = 3, 200 * time.Millisecond

func retry(ctx context.Context, isFinal func(error) bool, request func() error) error {
	for attempt := 1; ; attempt++ {
		if err := request(); err == nil || isFinal(err) || attempt == attempts || !wait.Sleep(ctx, retryPause) {
			return err
		}
	}
}
