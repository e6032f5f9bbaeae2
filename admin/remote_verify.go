package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/admin/internal/remotecheck"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

// RemoteCheck is the result of VerifyRemote for one partition.
type RemoteCheck = remotecheck.Result

// RemoteVerification is the result of VerifyRemote.
type RemoteVerification struct {
	Partitions []RemoteCheck `json:"partitions"`
	// HiddenTopics counts the tiered topics that were not checked, because the principal may not describe them.
	HiddenTopics int `json:"hiddenTopics"`
	// Backup is nil if the cluster has no recovery points and takes none.
	Backup *BackupCheck `json:"backup,omitempty"`
}

// parallelRemoteChecks limits the partitions that are verified at a time.
const parallelRemoteChecks = 8

// VerifyRemote checks that a bucket has the tiered records and the backup of the given topics, or of
// all. With crc it downloads every object. It writes nothing.
func (c *Client) VerifyRemote(ctx context.Context, bucket config.Remote, crc bool, topics ...string) (*RemoteVerification, error) {
	return c.VerifyRemoteWith(ctx, bucketOfRemote(bucket), VerifyOptions{CRC: crc, Topics: topics})
}

// VerifyRemoteWith is VerifyRemote with further options. It writes to the bucket only with Repair.
func (c *Client) VerifyRemoteWith(ctx context.Context, bucket Bucket, o VerifyOptions) (*RemoteVerification, error) {
	topics := o.Topics
	status, err := c.RemoteStatus(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := status.open(ctx, bucket)
	if err != nil {
		return nil, err
	}
	backup, result := point.Backup{Cluster: cluster}, new(RemoteVerification)
	points, err := backups.Points(ctx, backup)
	if err == nil && (len(points) > 0 || status.Backup != nil || !o.At.IsZero()) {
		c.noteProgress("the backup", 0, 0)
		result.Backup, err = remotecheck.CheckBackup(ctx, backup, points, o)
	} else if err == nil && len(topics) > 0 {
		status, err = c.RemoteStatus(ctx, topics...) // it refuses those that are not tiered
	}
	if err != nil {
		return nil, err
	}
	if len(topics) > 0 {
		status.Partitions = slices.DeleteFunc(status.Partitions, func(p RemotePartition) bool { return !slices.Contains(topics, p.Topic) })
		// Only a named topic that is missing here can be among the hidden ones.
		status.HiddenTopics = min(status.HiddenTopics, len(slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
			return slices.ContainsFunc(status.Partitions, func(p RemotePartition) bool { return p.Topic == name })
		})))
	}
	checker := remotecheck.Checker{Cluster: cluster, CRC: o.CRC, Describe: c.describeAgain}
	result.Partitions, result.HiddenTopics = make([]RemoteCheck, len(status.Partitions)), status.HiddenTopics
	checks, ctx := errgroup.WithContext(ctx)
	checks.SetLimit(parallelRemoteChecks)
	var checked atomic.Int64
	noteChecked := func(more int64) {
		c.noteProgress("tiered partitions", checked.Add(more), int64(len(status.Partitions)))
	}
	noteChecked(0)
	for i, p := range status.Partitions {
		checks.Go(func() error {
			result.Partitions[i] = checker.Check(ctx, p)
			noteChecked(1)
			return ctx.Err()
		})
	}
	return result, checks.Wait()
}

// describeAgain returns nil if the partition is deleted or no longer tiered.
func (c *Client) describeAgain(ctx context.Context, p RemotePartition) (*RemotePartition, error) {
	status, err := c.RemoteStatus(ctx, p.Topic)
	if errors.Is(err, errNotTiered) || errors.Is(err, protocol.ErrUnknownTopicOrPartition) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(status.Partitions, func(q RemotePartition) bool { return q.TopicID == p.TopicID && q.Partition == p.Partition }); i >= 0 {
		return &status.Partitions[i], nil
	}
	return nil, nil
}

// open returns the cluster's part of a bucket. It refuses a bucket that lacks the cluster's identity object.
func (s *RemoteStatus) open(ctx context.Context, bucket Bucket) (cluster remote.Cluster, err error) {
	if s.StoreID == "" {
		return cluster, errors.New("the cluster has no objects in remote storage, because no topic has been tiered and no backup was taken")
	}
	if cluster, err = bucket.stores.Open(); err != nil {
		return cluster, err
	}
	if cluster.ID, err = protocol.ParseUUID(s.StoreID); err != nil {
		return cluster, fmt.Errorf("store ID: %w", err)
	}
	found, err := cluster.Store.List(ctx, objectstore.Query{Prefix: cluster.MarkerKey(), Limit: 1})
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s lacks this cluster's identity object %s; compare it with the URL that klamm backup status shows", bucket.stores.URL(), cluster.MarkerKey())
	}
	return cluster, err
}
