package backups

import (
	"context"
	"slices"
	"sort"
	"strings"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

// Dependency is a run of points that list the segments of another store, because a restore from that
// store was still copying them.
type Dependency struct {
	Store    string `json:"store"`
	Needs    string `json:"needs"`
	OldestMs int64  `json:"oldestMs"`
	NewestMs int64  `json:"newestMs"`
}

// Dependencies returns the points that need other stores, the newest first. It looks back through a
// limited number of changes of the metadata, and leaves lost objects to a verification.
func (s Store) Dependencies(ctx context.Context) (all []Dependency, _ error) {
	for steps, ids := 0, s.Points; len(ids) > 0 && steps < maxMetadataSteps; steps++ {
		newest, err := s.Backup.Read(ctx, ids[0])
		if remote.IsLost(err) {
			ids = ids[1:]
			continue
		} else if err != nil {
			return all, err
		}
		alike := ids[:s.lastAlike(ctx, ids, newest)+1]
		ids = ids[len(alike):]
		restored, err := s.restoredTopics(ctx, newest)
		if err != nil {
			return all, err
		}
		needs := func(i int) (stores []string) {
			if len(restored) > 0 && err == nil {
				stores, err = s.neededStores(ctx, alike[i], restored)
			}
			return stores
		}
		// With the same metadata, a later point only has fewer borrowed segments.
		oldest := len(alike) - 1
		for _, other := range needs(oldest) {
			first := sort.Search(oldest, func(i int) bool { return slices.Contains(needs(i), other) })
			if i := slices.IndexFunc(all, func(d Dependency) bool { return d.Needs == other }); i >= 0 {
				all[i].OldestMs = alike[oldest].TimeMs
			} else {
				all = append(all, Dependency{s.ID, other, alike[oldest].TimeMs, alike[first].TimeMs})
			}
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// restoredTopics returns the IDs of a point's topics that can have borrowed segments.
func (s Store) restoredTopics(ctx context.Context, p *point.Point) (ids []string, _ error) {
	hasManifest := func(p point.Partition) bool { return p.Manifest != nil }
	if !slices.ContainsFunc(p.Topics, func(t point.Topic) bool { return slices.ContainsFunc(t.Partitions, hasManifest) }) {
		return nil, nil
	}
	img, err := s.Backup.Image(ctx, p)
	if err != nil {
		return nil, unlessLost(err)
	}
	for t := range img.RestoredTopics() {
		ids = append(ids, t.ID.String())
	}
	return ids, nil
}

// neededStores returns the other stores that have segments of some topics of a point.
func (s Store) neededStores(ctx context.Context, id point.ID, topicIDs []string) (stores []string, _ error) {
	p, err := s.Backup.Read(ctx, id)
	if err != nil {
		return nil, unlessLost(err)
	}
	for _, topicID := range topicIDs {
		t := p.Topic(topicID)
		for index := 0; t != nil && index < len(t.Partitions); index++ {
			lenders, err := s.Backup.Lenders(ctx, t, int32(index))
			if unlessLost(err) != nil {
				return nil, err
			}
			stores = append(stores, lenders...)
		}
	}
	slices.Sort(stores)
	return slices.DeleteFunc(slices.Compact(stores), func(other string) bool { return other == s.ID }), nil
}

func unlessLost(err error) error {
	if remote.IsLost(err) {
		return nil
	}
	return err
}

// absentStore returns the store of a lost object, if that is another one and has no objects at all.
func (s Store) absentStore(ctx context.Context, key string) (id string, _ error) {
	id, _, _ = strings.Cut(key, "/")
	if id == s.Backup.ID.String() {
		return "", nil
	}
	folder := remote.Partition{Store: s.Backup.Store, Prefix: s.Backup.ID.String() + "/", Source: s.Backup.Source}.Of(remote.Segment{Origin: id + "/"})
	found, err := folder.Store.List(ctx, objectstore.Query{Prefix: folder.Prefix, Limit: 1})
	if err != nil || len(found) > 0 {
		return "", err
	}
	return id, nil
}
