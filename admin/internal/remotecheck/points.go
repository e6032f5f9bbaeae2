package remotecheck

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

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
	// damaged is set for a data object that exists, and fails its checksums.
	damaged point.Object
}

// Points checks recovery points that were listed before its first use. It looks at each object
// once, and is not safe for concurrent use.
type Points struct {
	Backup point.Backup
	// CRC makes it download the tiered segments, and collect the other batches for checkCollected.
	// Otherwise it checks the sizes of their objects.
	CRC bool
	// Includes selects the topics.
	Includes func(topic string) bool

	objects   objects
	metadata  memo[span, []Lost]
	pages     memo[span, []point.Extent]
	manifests memo[span, []Lost]

	mu sync.Mutex
	// collected has the ranges of batches by their positions. damaged has the results of checkCollected.
	collected map[point.Object]map[int64]point.Range
	damaged   map[span][]Lost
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
	ofMetadata, err := c.checkMetadata(ctx, p.Metadata.Range)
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
			if !add(c.checkBatches(ctx, e.Range)) {
				return nil, failed
			}
		}
	}
	return all, nil
}

// classify separates the loss of an object from other errors.
func classify(key string, tiered bool, err error) ([]Lost, error) {
	if isLost(err) {
		return []Lost{{Key: key, Message: err.Error(), tiered: tiered}}, nil
	}
	return nil, err
}

func (c *Points) expand(ctx context.Context, e point.Extent) ([]point.Extent, error) {
	if !e.IsPage() {
		return []point.Extent{e}, nil
	}
	return c.pages.get(c.spanOf(e.Range), func() ([]point.Extent, error) { return c.Backup.Expand(ctx, e, 0) })
}

// checkListed compares a range with the listing of the data objects.
func (c *Points) checkListed(ctx context.Context, r point.Range) ([]Lost, error) {
	s := c.spanOf(r)
	listed, err := c.objects.list(ctx, c.Backup.Store, c.Backup.DataKey(""))
	if err != nil {
		return nil, err
	}
	return classify(s.key, false, listed.check(s.key, s.to, math.MaxInt64))
}

func (c *Points) checkMetadata(ctx context.Context, r point.Range) ([]Lost, error) {
	if lost, err := c.checkListed(ctx, r); err != nil || lost != nil {
		return lost, err
	}
	return c.metadata.get(c.spanOf(r), func() ([]Lost, error) {
		lost, err := c.download(ctx, []point.Range{r})
		return lost[c.spanOf(r)], err
	})
}

func (c *Points) checkBatches(ctx context.Context, r point.Range) ([]Lost, error) {
	if lost, err := c.checkListed(ctx, r); err != nil || lost != nil || !c.CRC {
		return lost, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.collected == nil {
		c.collected, c.damaged = make(map[point.Object]map[int64]point.Range), make(map[span][]Lost)
	}
	if c.collected[r.Object] == nil {
		c.collected[r.Object] = make(map[int64]point.Range)
	}
	c.collected[r.Object][r.Position] = r
	return c.damaged[c.spanOf(r)], nil
}

// checkCollected reads each data object of the points checked so far with one request, however many
// partitions and points share it. If it finds damage, checking the points again shows which have that.
func (c *Points) checkCollected(ctx context.Context) (foundDamage bool, _ error) {
	checks, ctx := errgroup.WithContext(ctx)
	checks.SetLimit(parallelPartitions)
	for _, ranges := range c.collected {
		checks.Go(func() error {
			lost, err := c.download(ctx, slices.SortedFunc(maps.Values(ranges), point.ByPosition))
			c.mu.Lock()
			defer c.mu.Unlock()
			maps.Copy(c.damaged, lost)
			return err
		})
	}
	err := checks.Wait()
	return len(c.damaged) > 0, err
}

// download returns those ranges of one object that fail their checksums.
func (c *Points) download(ctx context.Context, ranges []point.Range) (map[span][]Lost, error) {
	faults, err := c.Backup.Check(ctx, ranges)
	lost := make(map[span][]Lost)
	for i, fault := range faults {
		s := c.spanOf(ranges[i])
		if fault != nil {
			lost[s] = []Lost{{Key: s.key, Message: fault.Error(), damaged: ranges[i].Object}}
		}
	}
	return lost, err
}

func (c *Points) checkManifest(ctx context.Context, t *point.Topic, index int32) ([]Lost, error) {
	p, folder := t.Partitions[index], c.Backup.Partition(t.UUID(), index)
	key := folder.Prefix + p.Manifest.ManifestName()
	return c.manifests.get(span{key, p.Start, p.From}, func() (lost []Lost, _ error) {
		m, err := c.Backup.Manifest(ctx, t, index)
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
