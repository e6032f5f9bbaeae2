package tier

import (
	"context"
	"errors"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
)

// Backup is what keeps objects beyond their delay.
type Backup interface {
	// Enabled reports whether the cluster takes recovery points.
	Enabled() bool
	// KeepFrom returns a time that is not after the given one. Objects that were in use since then stay.
	KeepFrom(time.Time) time.Time
}

type noBackup struct{}

func (noBackup) Enabled() bool                  { return false }
func (noBackup) KeepFrom(t time.Time) time.Time { return t }

// SetBackup must precede Apply and Run.
func (s *Service) SetBackup(b Backup) { s.backup = b }

func (s *Service) keepFrom() time.Time { return s.backup.KeepFrom(time.Now().Add(-s.cfg.DeleteDelay)) }

// Bucket returns the cluster's part of the bucket, and why that cannot be used now.
func (s *Service) Bucket() (remote.Cluster, error) {
	cluster, _ := s.cluster()
	return cluster, s.bucketErr()
}

// AwaitBucket waits while the bucket is starting, or until ctx ends. It returns why the bucket cannot be used.
func (s *Service) AwaitBucket(ctx context.Context) error {
	for s.isBucketStarting() && wait.Sleep(ctx, tick/20) {
	}
	return s.bucketErr()
}

// AdmitUpload waits until the rate limit allows another upload, and counts it. It does not wait behind a backlog
// of tiering, so it serves the backup and the repairs that a leader delegates.
func (s *Service) AdmitUpload(ctx context.Context, bytes int64) error {
	leave, err := s.uploadRate.admit(ctx, s.backupRateQueue)
	if err != nil {
		return err
	}
	defer leave()
	s.uploadRate.add(bytes)
	return nil
}

var errManifestUnknown = errors.New("the leader has not compared its log with remote storage yet")

// Manifest returns the manifest that has the beginning of a leader's log, or nil. It makes no request.
func (s *Service) Manifest(p *replica.Partition, st replica.TierState) (*remote.Manifest, error) {
	if !st.Config.Log.Tiered && !st.HasRemoteRecords() {
		return nil, nil
	}
	t := s.partition(p)
	if current, m := t.isCurrent(st.LeaderEpoch), t.known(); current && (m == nil || m.Match(remote.ReplicaOf(st.Log)) == m.End) {
		return m, nil
	}
	s.routine.Add(t)
	return nil, errManifestUnknown
}
