package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// IsFault reports whether an object is missing, damaged or archived.
func IsFault(err error) bool { return IsLost(err) || errors.Is(err, objectstore.ErrArchived) }

// Listing has some of a partition's objects, by their keys within it.
type Listing struct {
	folder  Partition
	objects map[string]objectstore.Object
}

// List returns the objects whose keys within the partition have a prefix.
func (p Partition) List(ctx context.Context, prefix string) (Listing, error) {
	objects, err := p.Store.List(ctx, objectstore.Query{Prefix: p.Prefix + prefix})
	l := Listing{p, make(map[string]objectstore.Object, len(objects))}
	for _, o := range objects {
		l.objects[strings.TrimPrefix(o.Key, p.Prefix)] = o
	}
	return l, err
}

func (l Listing) check(name string, fits func(size int64) bool) error {
	switch o, listed := l.objects[name]; {
	case !listed:
		return l.folder.failed(name, objectstore.ErrNotFound)
	case !fits(o.Size):
		return l.folder.failed(name, fmt.Errorf("%w: its size of %d bytes is wrong", ErrDamaged, o.Size))
	case o.Archived:
		return l.folder.failed(name, objectstore.ErrArchived)
	}
	return nil
}

// CheckSegment fails if one of a segment's objects is missing or archived, or has the wrong size.
func (l Listing) CheckSegment(s Segment) error {
	if err := l.check(s.LogName(), func(size int64) bool { return size == s.Bytes }); err != nil {
		return err
	}
	return l.check(s.MetaName(), func(size int64) bool { return size > s.IndexBytes })
}

// CheckManifest fails if the object of a manifest or of one of its pages is missing, empty or archived.
func (l Listing) CheckManifest(m *Manifest) error {
	filled := func(size int64) bool { return size > 0 }
	for _, page := range m.Pages {
		if err := l.check(page.name(), filled); err != nil {
			return err
		}
	}
	return l.check(m.ID.ManifestName(), filled)
}
