package remotecheck

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
)

// parallelPartitions limits the partitions of a point that are checked at a time.
const parallelPartitions = 16

// Lost is a missing or damaged object of a recovery point.
type Lost struct {
	Key     string `json:"key"`
	Message string `json:"message"`
	// topic is empty for a point's own object and its metadata. tiered is set if the object belongs to tiered storage.
	topic  string
	tiered bool
}

// Points checks recovery points that were listed before its first use. It looks at each object
// once, and is not safe for concurrent use.
type Points struct {
	Backup point.Backup
	// CRC makes it download the batches. Otherwise it checks the sizes of their objects.
	CRC bool
	// Includes selects the topics.
	Includes func(topic string) bool

	objects   objects
	ranges    memo[span, []Lost]
	pages     memo[span, []point.Extent]
	manifests memo[span, []Lost]
}

// span names a part of an object: by bytes, or by offsets for a manifest.
type span struct {
	key      string
	from, to int64
}

func (c *Points) spanOf(r point.Range) span {
	return span{c.Backup.DataKey(r.Object), r.Position, r.Position + r.Bytes}
}

// Check returns the lost objects of a point, once for each use. An error says nothing about them.
func (c *Points) Check(ctx context.Context, p *point.Point) ([]Lost, error) {
	c.objects.crc = c.CRC
	ofMetadata, err := c.checkRange(ctx, p.Metadata.Range, true)
	if err != nil {
		return nil, err
	}
	found := make([][][]Lost, len(p.Topics))
	checks, ctx := errgroup.WithContext(ctx)
	checks.SetLimit(parallelPartitions)
	for i, t := range p.Topics {
		if !c.Includes(t.Name) {
			continue
		}
		found[i] = make([][]Lost, len(t.Partitions))
		for index := range t.Partitions {
			checks.Go(func() (err error) {
				found[i][index], err = c.checkPartition(ctx, &t, int32(index))
				return err
			})
		}
	}
	err = checks.Wait()
	all := slices.Clone(ofMetadata)
	for i, partitions := range found {
		for _, l := range slices.Concat(partitions...) {
			l.topic = p.Topics[i].Name
			all = append(all, l)
		}
	}
	return all, err
}

func (c *Points) checkPartition(ctx context.Context, t *point.Topic, index int32) (all []Lost, failed error) {
	add := func(lost []Lost, err error) bool {
		all, failed = append(all, lost...), err
		return err == nil
	}
	p := t.Partitions[index]
	if p.Manifest != nil && !add(c.checkManifest(ctx, t, index)) {
		return nil, failed
	}
	for _, listed := range p.Extents {
		extents, err := c.expand(ctx, listed)
		if !add(classify(c.Backup.DataKey(listed.Object), false, err)) {
			return nil, failed
		}
		for _, e := range point.Above(extents, p.From) {
			if !add(c.checkRange(ctx, e.Range, c.CRC)) {
				return nil, failed
			}
		}
	}
	return all, nil
}

// classify separates the loss of an object from other errors.
func classify(key string, tiered bool, err error) ([]Lost, error) {
	if remote.IsLost(err) {
		return []Lost{{Key: key, Message: err.Error(), tiered: tiered}}, nil
	}
	return nil, err
}

func (c *Points) expand(ctx context.Context, e point.Extent) ([]point.Extent, error) {
	if !e.IsPage() {
		return []point.Extent{e}, nil
	}
	return c.pages.get(c.spanOf(e.Range), func() (extents []point.Extent, err error) {
		err = retry(ctx, remote.IsLost, func() error {
			extents, err = c.Backup.Expand(ctx, e, 0)
			return err
		})
		return extents, err
	})
}

func (c *Points) checkRange(ctx context.Context, r point.Range, download bool) ([]Lost, error) {
	s := c.spanOf(r)
	sizes, err := c.objects.sizes(ctx, c.Backup.Store, c.Backup.DataKey(""))
	if err != nil {
		return nil, err
	}
	if err := checkSize(sizes, s.key, sizes[s.key] >= s.to); err != nil || !download {
		return classify(s.key, false, err)
	}
	return c.ranges.get(s, func() ([]Lost, error) {
		return classify(s.key, false, retry(ctx, remote.IsLost, func() error { return c.Backup.Check(ctx, r) }))
	})
}

func (c *Points) checkManifest(ctx context.Context, t *point.Topic, index int32) ([]Lost, error) {
	p, folder := t.Partitions[index], c.Backup.Partition(t.UUID(), index)
	key := folder.Prefix + p.Manifest.ManifestName()
	return c.manifests.get(span{key, p.Start, p.From}, func() (lost []Lost, _ error) {
		var m *remote.Manifest
		err := retry(ctx, remote.IsLost, func() (err error) {
			m, err = c.Backup.Manifest(ctx, t, index)
			return err
		})
		if err != nil {
			return classify(key, true, err)
		}
		faults, err := c.objects.checkSegments(ctx, folder, m.Segments)
		for _, f := range faults {
			lost = append(lost, Lost{Key: f.Key, Message: f.Message, tiered: true})
		}
		return lost, err
	})
}
