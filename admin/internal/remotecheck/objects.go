package remotecheck

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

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
	listings memo[string, listing]
	segments memo[[2]string, []Fault]
}

// listing has the objects of a folder by their keys.
type listing map[string]objectstore.Object

// list leaves Archived set only for the objects that refuse a read. The operator may have had others restored.
func (o *objects) list(ctx context.Context, store objectstore.Store, prefix string) (listing, error) {
	return o.listings.get(prefix, func() (listing, error) {
		listed, err := store.List(ctx, objectstore.Query{Prefix: prefix})
		if err != nil {
			return nil, err
		}
		var reads errgroup.Group
		reads.SetLimit(parallelPartitions)
		for i, object := range listed {
			if !object.Archived {
				continue
			}
			reads.Go(func() error {
				body, err := store.Get(ctx, object.Key, 0, 1)
				listed[i].Archived = err != nil
				if err == nil {
					body.Close()
				}
				return ctx.Err()
			})
		}
		err = reads.Wait()
		found := make(listing, len(listed))
		for _, object := range listed {
			found[object.Key] = object
		}
		return found, err
	})
}

// check fails if an object cannot be read, or if its size is outside a range.
func (l listing) check(key string, atLeast, atMost int64) error {
	switch object, found := l[key]; {
	case !found:
		return fmt.Errorf("%s: %w", key, objectstore.ErrNotFound)
	case object.Archived:
		return fmt.Errorf("%s: %w; move it back to a storage class that can be read", key, objectstore.ErrArchived)
	case object.Size < atLeast || object.Size > atMost:
		return fmt.Errorf("%s: %w: its size of %d bytes is wrong", key, remote.ErrDamaged, object.Size)
	}
	return nil
}

// isLost reports whether an error is a fault of one object.
func isLost(err error) bool { return remote.IsLost(err) || errors.Is(err, objectstore.ErrArchived) }

// keysOf returns the keys of a segment's batches and index, which may be borrowed.
func keysOf(folder remote.Partition, s remote.Segment) [2]string {
	prefix := folder.Of(s).Prefix
	return [2]string{prefix + s.LogName(), prefix + s.MetaName()}
}

// checkSegments returns the faults up to the first error that says nothing about an object.
func (o *objects) checkSegments(ctx context.Context, folder remote.Partition, segments []remote.Segment) (faults []Fault, _ error) {
	for _, s := range segments {
		found, err := o.segments.get(keysOf(folder, s), func() ([]Fault, error) { return o.checkSegment(ctx, folder, s) })
		faults = append(faults, found...)
		if err != nil {
			return faults, err
		}
	}
	return faults, nil
}

func (o *objects) checkSegment(ctx context.Context, folder remote.Partition, s remote.Segment) (faults []Fault, _ error) {
	owner, keys := folder.Of(s), keysOf(folder, s)
	listed, err := o.list(ctx, owner.Store, owner.Prefix)
	if err != nil {
		return nil, err
	}
	logErr := listed.check(keys[0], s.Bytes, s.Bytes)
	metaErr := listed.check(keys[1], s.IndexBytes+1, math.MaxInt64)
	var index *remote.Index
	if o.crc && metaErr == nil {
		index, metaErr = readMeta(ctx, folder, s)
	}
	if index != nil && logErr == nil {
		logErr = readLog(ctx, folder, s, index)
	}
	for i, err := range []error{logErr, metaErr} {
		if isLost(err) {
			faults = append(faults, Fault{s.Base, s.End, keys[i], err.Error()})
		} else if err != nil {
			return faults, err
		}
	}
	return faults, nil
}

// readMeta returns an intact index even if the producer snapshot is damaged.
func readMeta(ctx context.Context, folder remote.Partition, s remote.Segment) (*remote.Index, error) {
	index, err := folder.ReadIndex(ctx, s)
	if err != nil {
		return nil, err
	}
	_, err = folder.ReadProducers(ctx, s)
	return index, err
}

func readLog(ctx context.Context, folder remote.Partition, s remote.Segment, index *remote.Index) error {
	var block []byte
	buffer := func(size int64) []byte {
		block = slices.Grow(block, int(size))
		return block[:size]
	}
	return folder.ReadBlocks(ctx, s, index.Blocks, buffer, func(int, []byte) {})
}
