package restore

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// maxFinishingPause limits the backoff between two looks at the manifests.
const maxFinishingPause = 30 * time.Second

// runFinishing ends the restores of the topics that no longer need their backup.
func (s *Service) runFinishing(ctx context.Context) {
	for wait.Receive(ctx, s.finishingDue) {
		checked := make(map[protocol.UUID]int32) // how many partitions of each topic have nothing borrowed
		for pause := tick; s.finish(ctx, checked) && wait.Sleep(ctx, pause); {
			pause = min(pause*5/4, maxFinishingPause)
		}
	}
}

// finish reports whether any topic was still copying.
func (s *Service) finish(ctx context.Context, checked map[protocol.UUID]int32) (copying bool) {
	img := s.image.Load()
	for t, origin := range img.RestoredTopics() {
		if origin.State != metadata.RestoreCopying {
			continue
		}
		copying = true
		if s.cfg.Tier.Sweeper() != s.cfg.Node {
			break
		}
		for int(checked[t.ID]) < t.NumPartitions() && (!img.IsTiered(t.Name) || s.ownsSegments(ctx, t.ID, checked[t.ID])) {
			checked[t.ID]++
		}
		if int(checked[t.ID]) < t.NumPartitions() || (s.cfg.Backup.Enabled() && !s.isBackedUp(ctx, t.ID)) {
			continue
		}
		timed, cancel := context.WithTimeout(ctx, maxFinishingPause)
		if err := s.cfg.Finish(timed, t); err != nil {
			failure.Warn(ctx, s.log).Err(err).Str("topic", t.Name).Msg("cannot record the end of a restore; retrying")
		}
		cancel()
	}
	return copying
}

// isBackedUp reports whether the newest point is atomic, and has a topic without borrowed segments.
// Until then, the loss of this cluster would need the topic's origin.
func (s *Service) isBackedUp(ctx context.Context, topic protocol.UUID) bool {
	cluster, err := s.cfg.Tier.Bucket()
	newest := s.cfg.Backup.Status().Newest
	t := newest.Topic(topic.String())
	if err != nil || t == nil || !newest.ID.Atomic {
		return false
	}
	for index := range int32(len(t.Partitions)) {
		if lenders, err := (point.Backup{Cluster: cluster}).Lenders(ctx, t, index); err != nil || len(lenders) > 0 {
			return false
		}
	}
	return true
}

// ownsSegments reports whether a partition is known to have no borrowed segment. Tiered storage
// reports the errors of the bucket.
func (s *Service) ownsSegments(ctx context.Context, topic protocol.UUID, index int32) bool {
	cluster, err := s.cfg.Tier.Bucket()
	if err != nil {
		return false
	}
	folder := cluster.Partition(topic, index)
	head, err := folder.Load(ctx, nil)
	if err != nil || head.Manifest == nil {
		return err == nil
	}
	m, err := folder.LoadCommitted(ctx, head.Manifest)
	return err == nil && !slices.ContainsFunc(m.Segments, remote.Segment.IsBorrowed)
}
