package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Head is the newest state of a partition.
type Head struct {
	// Top is the newest manifest or fence. Its epoch is −1 if there is neither.
	Top ID
	// Manifest is the newest manifest, or nil. Its segments can be read, but below a fence it may
	// never be committed.
	Manifest *Manifest
}

// headKeys is how many keys a listing requests at first, enough to see past a few fences.
const headKeys = 8

// listHead returns the newest key, and the newest that is not a fence.
func (p Partition) listHead(ctx context.Context) (top, manifest ID, _ error) {
	for limit := headKeys; ; limit = 0 {
		top = ID{Epoch: -1}
		objects, err := p.Store.List(ctx, objectstore.Query{Prefix: p.Prefix + manifestFolder, Limit: limit})
		if err != nil {
			return top, ID{}, err
		}
		for _, o := range objects {
			id, ok := parseManifestName(strings.TrimPrefix(o.Key, p.Prefix))
			if ok && top.Before(id) {
				top = id
			}
			if ok && !id.isFence() {
				return top, id, nil
			}
		}
		if limit == 0 || len(objects) < limit {
			return top, ID{}, nil
		}
	}
}

// Load reads the head. It does not download again what known has, which may be nil.
func (p Partition) Load(ctx context.Context, known *Manifest) (Head, error) {
	top, newest, err := p.listHead(ctx)
	if err != nil || newest == (ID{}) {
		return Head{Top: top}, err
	}
	m, err := p.readManifest(ctx, newest, known)
	return Head{top, m}, err
}

// ErrUncommitted means that the partition has no manifest that is known to be committed. The
// leader's next commit ends that.
var ErrUncommitted = errors.New("the leader has not committed a manifest yet")

// LoadCommitted returns a manifest from which every later leader continues.
func (p Partition) LoadCommitted(ctx context.Context, known *Manifest) (*Manifest, error) {
	head, err := p.Load(ctx, known)
	if err != nil {
		return nil, err
	}
	if head.Manifest == nil {
		return nil, ErrUncommitted
	}
	// A listing is not atomic. The first may have missed a fence that is older than the manifest.
	top, _, err := p.listHead(ctx)
	if err != nil {
		return nil, err
	}
	// A leader writes a manifest only after it has committed the previous one.
	if top.Epoch != head.Manifest.ID.Epoch || top.Before(head.Manifest.ID) {
		return nil, ErrUncommitted
	}
	return head.Manifest, nil
}

// parallelPages limits the concurrent requests for the pages of one manifest. It is fixed, because a larger
// machine reads more manifests at a time instead.
const parallelPages = 8

// ReadManifest downloads a manifest with its pages.
func (p Partition) ReadManifest(ctx context.Context, id ID) (*Manifest, error) {
	return p.readManifest(ctx, id, nil)
}

func (p Partition) readManifest(ctx context.Context, id ID, known *Manifest) (*Manifest, error) {
	if known != nil && known.ID == id {
		return known, nil
	}
	m := new(Manifest)
	if err := p.read(ctx, id.ManifestName(), 0, objectstore.ToEnd, func(data []byte) error { return decode(data, m) }); err != nil {
		return nil, err
	}
	paged := make([][]Segment, len(m.Pages))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelPages)
	for i, page := range m.Pages {
		if known != nil && known.LogStartOffset <= max(page.Base, m.LogStartOffset) && slices.Contains(known.Pages, page) {
			paged[i] = known.Between(page.Base, page.End)
			continue
		}
		group.Go(func() error {
			return p.read(ctx, page.name(), 0, objectstore.ToEnd, func(data []byte) error { return decode(data, &paged[i]) })
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	m.Segments = append(slices.Concat(paged...), m.Segments...)
	m.Segments = m.From(m.LogStartOffset)
	err := m.validate()
	if m.ID != id {
		err = fmt.Errorf("it holds %s", m.ID.ManifestName())
	}
	if err != nil {
		return nil, p.failed(id.ManifestName(), fmt.Errorf("%w: %w", ErrDamaged, err))
	}
	return m, nil
}

// CheckObjects fails with an error for which IsFault is true if a listing does not show a segment's
// objects, or shows them as archived or with the wrong sizes.
func (p Partition) CheckObjects(ctx context.Context, s Segment) error {
	listing, err := p.Of(s).List(ctx, fmt.Sprintf("%020d.", s.Base))
	if err != nil {
		return err
	}
	return listing.CheckSegment(s)
}
