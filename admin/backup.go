package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/admin/internal/remotecheck"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

type (
	// BackupStore is the backup of one cluster in a bucket.
	BackupStore = backups.Store
	// BackupCheck is the result of VerifyBackup.
	BackupCheck = remotecheck.BackupResult
	// VerifyOptions select what VerifyBackupWith and VerifyRemoteWith check.
	VerifyOptions = remotecheck.Options
)

// BackupStores lists the backups in a bucket. ownID is RemoteStatus.StoreID, or empty without a cluster.
func BackupStores(ctx context.Context, bucket config.Remote, ownID string) ([]BackupStore, error) {
	return bucketOfRemote(bucket).BackupStores(ctx, ownID)
}

// BackupStores is the function of that name, with all of the bucket's settings.
func (b Bucket) BackupStores(ctx context.Context, ownID string) ([]BackupStore, error) {
	return b.stores.List(ctx, ownID)
}

// FindBackup returns the backup with a store ID, or the only one if the ID is empty.
func FindBackup(ctx context.Context, bucket config.Remote, id string) (BackupStore, error) {
	return bucketOfRemote(bucket).FindBackup(ctx, id)
}

// FindBackup is the function of that name, with all of the bucket's settings.
func (b Bucket) FindBackup(ctx context.Context, id string) (BackupStore, error) {
	stores, err := b.stores.List(ctx, "")
	if err != nil && !slices.ContainsFunc(stores, func(s BackupStore) bool { return s.ID == id }) {
		return BackupStore{}, err
	}
	return backups.Select(stores, id)
}

// VerifyBackup checks the objects of all points, for the given topics or for all. With crc it downloads them.
func VerifyBackup(ctx context.Context, s BackupStore, crc bool, topics ...string) (*BackupCheck, error) {
	return VerifyBackupWith(ctx, s, VerifyOptions{CRC: crc, Topics: topics})
}

// VerifyBackupWith is VerifyBackup with further options.
func VerifyBackupWith(ctx context.Context, s BackupStore, o VerifyOptions) (*BackupCheck, error) {
	return remotecheck.CheckBackup(ctx, s.Backup, s.Points, o)
}

// PointRelease describes a recovery point that is held, because it may have the last copy of records,
// or that is the newest of some that the bucket has lost.
type PointRelease struct {
	PointMs int64        `json:"pointMs"`
	Holds   []point.Hold `json:"holds"`
	Loss    *point.Loss  `json:"loss,omitempty"`

	backup point.Backup
}

// PlanPointRelease finds the holds or the loss of one of this cluster's points. It refuses a point that has neither.
func (c *Client) PlanPointRelease(ctx context.Context, bucket config.Remote, at time.Time) (*PointRelease, error) {
	return c.PlanPointReleaseIn(ctx, bucketOfRemote(bucket), at)
}

// PlanPointReleaseIn is PlanPointRelease with all of the bucket's settings.
func (c *Client) PlanPointReleaseIn(ctx context.Context, bucket Bucket, at time.Time) (*PointRelease, error) {
	status, err := c.RemoteStatus(ctx)
	if err != nil {
		return nil, err
	}
	plan := &PointRelease{PointMs: at.UnixMilli(), Holds: []point.Hold{}}
	if plan.backup.Cluster, err = status.open(ctx, bucket); err != nil {
		return nil, err
	}
	newest, err := plan.backup.Newest(ctx, new(point.Point))
	if err != nil {
		return nil, err
	}
	var held []string
	for _, h := range newest.Holds {
		held = append(held, grammar.FormatTime(h.PointMs))
		if h.PointMs == plan.PointMs {
			plan.Holds = append(plan.Holds, h)
		}
	}
	for _, l := range newest.Losses {
		if l.Released {
			continue
		}
		held = append(held, grammar.FormatTime(l.ToMs))
		if l.ToMs == plan.PointMs {
			plan.Loss = &l
		}
	}
	switch {
	case len(held) == 0:
		return nil, errors.New("no recovery point is held or reported as lost")
	case len(plan.Holds) == 0 && plan.Loss == nil:
		return nil, fmt.Errorf("no recovery point of %s is held or reported as lost; these are: %s", grammar.FormatTime(plan.PointMs), strings.Join(slices.Compact(held), ", "))
	}
	return plan, nil
}

// Release ends the holds, so that the point expires like any other, and ends the report of its loss.
func (r *PointRelease) Release(ctx context.Context) error {
	if r.backup.Store == nil {
		return errors.New("the plan is not from PlanPointRelease")
	}
	return r.backup.Store.Put(ctx, r.backup.ReleasedKey(r.PointMs), objectstore.Bytes(nil))
}
