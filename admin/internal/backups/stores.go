// Package backups finds the backups in a bucket, and chooses a recovery point. It only reads.
package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

// Store is the backup of one cluster.
type Store struct {
	ID  string `json:"id"`
	URL string `json:"url"`
	// ClusterID is empty if the newest point cannot be read.
	ClusterID string `json:"clusterId"`
	// Own is set if the store belongs to the cluster that was asked.
	Own bool `json:"own"`
	// Points has at least one point, and the newest first.
	Points []point.ID `json:"points"`

	Backup point.Backup `json:"-"`
}

// Bucket is the stores of a broker's configuration, as a command uses them.
type Bucket struct{ settings backend.Settings }

// BucketOf reads a broker's configuration.
func BucketOf(node *config.Config) Bucket {
	s := backend.SettingsOf(node)
	s.Own.ForCommand, s.Source.ForCommand = true, true
	return Bucket{s}
}

// URL is that of the cluster's own store.
func (b Bucket) URL() string { return b.settings.Own.URL }

// Open returns the stores, which retry, without a store ID. It makes no request.
func (b Bucket) Open() (cluster remote.Cluster, err error) {
	cluster.Store, cluster.Source, err = b.settings.Open()
	return cluster, err
}

// List returns the stores that have points. own is the store ID of the cluster that was asked, if any.
// If only the source URL fails, it returns the other stores with the error.
func (b Bucket) List(ctx context.Context, own string) ([]Store, error) {
	cluster, err := b.Open()
	if err != nil {
		return nil, err
	}
	stores, err := list(ctx, cluster, b.URL(), own)
	if err != nil || b.settings.SourceIsOwn() {
		return stores, err
	}
	others, err := list(ctx, remote.Cluster{Store: cluster.Source}, b.settings.Source.URL, "")
	if err != nil {
		err = fmt.Errorf("list klamm.remote.source.url: %w\ncorrect or remove that key, or name the cluster's own backup with --store", err)
	}
	return append(stores, others...), err
}

func list(ctx context.Context, cluster remote.Cluster, url, own string) (stores []Store, _ error) {
	folders, err := cluster.Store.List(ctx, objectstore.Query{Folders: true})
	if err != nil {
		return nil, err
	}
	for _, folder := range folders {
		if cluster.ID, err = protocol.ParseUUID(strings.TrimSuffix(folder.Key, "/")); err != nil {
			continue
		}
		s := Store{ID: cluster.ID.String(), URL: url, Own: cluster.ID.String() == own, Backup: point.Backup{Cluster: cluster}}
		if s.Points, err = Points(ctx, s.Backup); err != nil {
			return nil, err
		} else if len(s.Points) == 0 {
			continue
		}
		if p, err := s.Backup.Read(ctx, s.Points[0]); err == nil {
			s.ClusterID = p.ClusterID
		}
		stores = append(stores, s)
	}
	return stores, nil
}

// Points lists the points of a backup, the newest first.
func Points(ctx context.Context, b point.Backup) (ids []point.ID, _ error) {
	listed, err := b.Points(ctx)
	for _, l := range listed {
		ids = append(ids, l.ID)
	}
	return ids, err
}

// Select returns the store with an ID, or the only one if the ID is empty.
func Select(stores []Store, id string) (Store, error) {
	text := "the bucket has the backups of several clusters"
	switch i := slices.IndexFunc(stores, func(s Store) bool { return s.ID == id }); {
	case len(stores) == 0:
		return Store{}, errors.New("the bucket has no recovery point; check klamm.remote.url and klamm.remote.source.url, and that klamm.backup.interval.ms was set")
	case i >= 0:
		return stores[i], nil
	case id != "":
		text = fmt.Sprintf("the bucket has no recovery point of store %q", id)
	case len(stores) == 1:
		return stores[0], nil
	}
	text += "; choose one of these with --store:"
	for _, s := range stores {
		text += fmt.Sprintf("\n  %s  cluster %s, points from %s to %s", s.ID, termsafe.Line(s.ClusterID), grammar.FormatTime(s.Points[len(s.Points)-1].TimeMs), grammar.FormatTime(s.Points[0].TimeMs))
		if s.Own {
			text += " (this cluster)"
		}
	}
	return Store{}, errors.New(text)
}

// maxClockLead is how far a requested time may be ahead of this clock.
const maxClockLead = time.Minute

// Until returns the points at or before a time, or all for the zero time. There is at least one.
func (s Store) Until(at time.Time) ([]point.ID, error) {
	if time.Until(at) > maxClockLead && at.After(s.Points[0].Time()) {
		return nil, fmt.Errorf("%s is in the future; a time without a zone is UTC, so add yours, as in 2026-01-31T12:00:00+01:00", grammar.FormatTime(at.UnixMilli()))
	}
	i := slices.IndexFunc(s.Points, func(id point.ID) bool { return at.IsZero() || !id.Time().After(at) })
	if i < 0 {
		return nil, fmt.Errorf("store %s has no recovery point at or before %s; its oldest is of %s", s.ID, grammar.FormatTime(at.UnixMilli()), grammar.FormatTime(s.Points[len(s.Points)-1].TimeMs))
	}
	return s.Points[i:], nil
}
