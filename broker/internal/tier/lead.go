package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

// Redirected implements replica.Tier.
func (s *Service) Redirected(p *replica.Partition) {
	t := s.partition(p)
	t.redirected.Store(true)
	if log := p.TierState().Log; log != nil {
		t.chase.note(log.LocalLogStartOffset())
	}
}

func (k task) openWriter() {
	if t := k.t; t.writer == nil || t.writer.Epoch != k.LeaderEpoch {
		t.writer = &remote.Writer{
			Partition: t.folder, Epoch: k.LeaderEpoch, Head: remote.Head{Manifest: t.known()},
			WriterID: k.s.cfg.WriterID, CheckStore: k.s.CheckStore, MetadataPosition: k.s.metadataPosition,
		}
		t.comparedTo = 0
		t.collectAt, t.lostManifestErr = time.Now().Add(min(k.s.cfg.DeleteDelay, k.s.cfg.SweepInterval)), nil
	}
}

// lead runs a leader's tasks, and reports whether it should get a turn to upload.
func (k task) lead(ctx context.Context) (uploadsDue bool, err error) {
	t := k.t
	k.openWriter()
	if err := k.s.conflictErr(); err != nil {
		return false, cmp.Or(t.writer.Stopped(), err)
	}
	if err := k.s.bucketErr(); err != nil {
		if IsBucketStarting(err) {
			return false, err // the manifest may be at hand in a moment
		}
		return false, cmp.Or(k.expireAfterFailure(), err)
	}
	if t.redirected.Swap(false) || !t.isCurrent(k.LeaderEpoch) {
		if err := k.refresh(ctx); err != nil {
			return false, k.failed(ctx, err)
		}
	}
	if !k.tiered() {
		t.setWaiting(false)
		return false, cmp.Or(k.release(ctx), k.maybeCollect(ctx))
	}
	if err := k.reconcile(ctx); err != nil {
		return false, k.failed(ctx, err)
	}
	if k.AwaitsManifest {
		if err := k.confirmHead(ctx); err != nil {
			return false, err
		}
		t.StartServing(k.LeaderEpoch)
	}
	if err := k.expire(); err != nil {
		return false, err
	}
	if err := k.checkGap(ctx); err != nil {
		return false, err
	}
	// The remaining steps free space, so each runs even if another fails.
	repairsDue, repairErr := k.repair(ctx)
	uploadsDue, err = k.upload(ctx)
	if !uploadsDue && err == nil {
		uploadsDue, err = k.adopt(ctx)
	}
	k.leaveRateQueue()
	startErr := k.commitLogStart(ctx)
	return uploadsDue || repairsDue, cmp.Or(err, repairErr, startErr, k.offload(ctx), k.maybeCollect(ctx))
}

// failed returns the error of a step that precedes retention, and applies retention all the same. A
// leader whose history is in doubt leaves its log as it is.
func (k task) failed(ctx context.Context, err error) error {
	if ctx.Err() != nil || provesConflict(err) || errors.Is(err, errHistoryChanged) {
		return err
	}
	return cmp.Or(k.expireAfterFailure(), err)
}

// confirmHead checks that the manifest, or its absence, was read from the cluster's own store.
func (k task) confirmHead(ctx context.Context) error {
	before := k.t.writer.Manifest
	if err := k.s.CheckStore(ctx); err != nil {
		return err
	}
	if err := k.refresh(ctx); err != nil || k.t.writer.Manifest == before {
		return err
	}
	return errHistoryChanged
}

func (k task) refresh(ctx context.Context) error {
	err := k.t.writer.Refresh(ctx)
	if err == nil {
		err = k.checkMetadataPosition(ctx)
	}
	if err == nil {
		k.t.publish()
	}
	return err
}

// takeOver fences the earlier leaders, unless a gap suggests that the bucket has lost a manifest.
// Their last manifest can be newer than the one read before.
func (k task) takeOver(ctx context.Context) error {
	w := k.t.writer
	if w.Settled() {
		return nil
	}
	k.leaveRateQueue() // after a failover, all partitions take over at once
	// Another copy of the cluster may have written since the manifest was read, and must not be fenced.
	if err := k.refresh(ctx); err != nil {
		return err
	}
	// The bucket may also have lost the manifest. An empty or older one in this epoch would hide that
	// manifest after an operator has restored it.
	if k.HasRemoteRecords() {
		// A takeover goes ahead despite a gap if it has begun, or if it cuts or releases the manifest.
		m, r := w.Manifest, remote.ReplicaOf(k.Log)
		if m == nil || (k.tiered() && !w.IsOwner() && m.Match(r) == m.End && k.hasGap(r)) {
			return k.gapError(r)
		}
	}
	if err := k.checkRollback(ctx); err != nil {
		return err
	}
	return k.fence(ctx, remote.Manifest{Topic: k.t.TopicPartition().Topic}.Next(remote.ReplicaOf(k.Log), k.LeaderEpoch))
}

// fence fences the earlier leaders, and commits their last manifest in this epoch, or first if the
// bucket has none. The caller must have ruled out that the bucket has lost a later manifest.
func (k task) fence(ctx context.Context, first remote.Manifest) error {
	return k.committed(k.t.writer.TakeOver(ctx, first))
}

func (k task) committed(err error) error {
	// A failed attempt can leave objects behind too.
	if due := time.Now().Add(k.s.cfg.DeleteDelay); due.Before(k.t.collectAt) {
		k.t.collectAt = due
	}
	if err == nil {
		k.t.publish()
	}
	return err
}

var errHistoryChanged = errors.New("the manifest or the leader has changed; comparing the log with it again")

// commit adds segments and the log start offset to the manifest.
func (k task) commit(ctx context.Context, uploaded ...remote.Segment) error {
	if err := k.takeOver(ctx); err != nil {
		return err
	}
	m, r := k.t.writer.Manifest, remote.ReplicaOf(k.Log)
	if !k.unchanged() || m.Match(r) < m.End {
		return errHistoryChanged
	}
	return k.committed(k.t.writer.Commit(ctx, m.Next(r, k.LeaderEpoch, uploaded...)))
}

// unchanged reports whether all that the task has read so far is from this leader's log.
func (k task) unchanged() bool {
	now := k.t.TierState()
	return now.Leads && now.LeaderEpoch == k.LeaderEpoch && now.Log == k.Log && now.Config.Log.Tiered == k.tiered()
}

func (k task) commitLogStart(ctx context.Context) error {
	if m := k.t.writer.Manifest; m == nil || m.LogStartOffset >= k.Log.LogStartOffset() {
		return nil
	}
	return k.commit(ctx)
}

// reconcile makes the manifest a prefix of the log's history, by changing one of the two.
func (k task) reconcile(ctx context.Context) error {
	w := k.t.writer
	if w.Manifest == nil && !w.Unsettled() {
		return nil
	}
	// A takeover would fence the other copy of the cluster.
	if err := k.compareHistory(ctx); err != nil {
		return err
	}
	if w.Unsettled() || w.Manifest.Match(remote.ReplicaOf(k.Log)) < w.Manifest.End {
		// A matching manifest that ends below the local records is left to checkGap.
		if err := k.takeOver(ctx); err != nil && (!errors.Is(err, errGap) || w.Manifest == nil) {
			return err
		}
	}
	if err := k.compareHistory(ctx); err != nil { // the takeover may have found a newer manifest
		return err
	}
	m, r := w.Manifest, remote.ReplicaOf(k.Log)
	switch match := m.Match(r); {
	case !k.unchanged():
		return errHistoryChanged
	case match == m.End:
		restoreEpochs(k.Log, m)
		return k.restoreMarkers(ctx, m)
	case m.Supersedes(r):
		return k.continueFromBucket(ctx, m, r, match)
	default:
		return k.cut(ctx, m, r, match)
	}
}

// restoreEpochs completes a log's history from a manifest that matches it and reaches its records.
func restoreEpochs(l *storage.Log, m *remote.Manifest) {
	if m.End >= l.LocalLogStartOffset() {
		l.RestoreEpochs(m.Epochs)
	}
}

// cut takes the records that this leader has overwritten out of the manifest, and keeps their objects.
func (k task) cut(ctx context.Context, m *remote.Manifest, r remote.Replica, match int64) error {
	if spanning := m.Between(match, match); len(spanning) > 0 && match < r.LocalStart {
		match = spanning[0].Base // the producer state at match is unknown
	}
	w, next := k.t.writer, m.Cut(r, match)
	if spanning := next.From(match); len(spanning) > 0 {
		producers, err := k.Log.ProducerSnapshot(match)
		if err != nil {
			return err
		}
		short, err := w.Shorten(ctx, w.NextUpload(), spanning[0], match, producers)
		if err != nil {
			return err
		}
		next = next.Replace(short)
	}
	if from := max(match, m.LogStartOffset); from < m.End {
		reason := fmt.Sprintf("a leader that lacked the offsets %d to %d has written other records; the earlier ones stay in the bucket, below %s, until retention passes them", from, m.End-1, w.Prefix)
		if err := k.s.cfg.Replicas().RecordLoss(k.t.Partition, from, reason); err != nil {
			return err
		}
	}
	return k.committed(w.Commit(ctx, next))
}

// extentAbove sums the segments that begin at or above an offset.
func extentAbove(segments []storage.SegmentExtent, offset int64) (bytes int64, count int) {
	for _, s := range segments {
		if s.Base >= offset {
			bytes, count = bytes+s.Bytes, count+1
		}
	}
	return bytes, count
}

// uploadedEnd returns the offset at which the next upload begins.
func (k task) uploadedEnd() int64 {
	if m := k.t.writer.Manifest; m != nil {
		return max(m.End, k.Log.LogStartOffset())
	}
	return k.Log.LogStartOffset()
}

// release gives up the remote records of a topic that is no longer tiered (KIP-950).
func (k task) release(ctx context.Context) error {
	w := k.t.writer
	if !w.Unsettled() && !hasSegments(w.Manifest) {
		// This broker may have been down for as long as remote.log.delete.on.disable was set.
		if r := remote.ReplicaOf(k.Log); r.LogStartOffset < r.LocalStart {
			if w.Manifest == nil || r.LocalStart > w.Manifest.Released {
				return k.t.gap(r.LogStartOffset, r.LocalStart)
			}
			return k.t.Expire(k.LeaderEpoch, r.LocalStart)
		}
		return nil
	}
	if err := k.takeOver(ctx); err != nil || !hasSegments(w.Manifest) {
		return err
	}
	if !k.Config.Remote.DeleteOnDisable {
		return fmt.Errorf("the topic is not tiered, but has %d bytes below %s; set remote.storage.enable=true to keep them, or remote.log.delete.on.disable=true to delete them", w.Manifest.Bytes(), w.Prefix)
	}
	// After a crash, the log would otherwise begin with the released records again. If an unclean leader had
	// overwritten their offsets by then, nothing would tell them from records that the bucket has lost.
	if err := k.Log.SaveLogStart(); err != nil {
		return fmt.Errorf("the remote segments are kept until the log start offset can be saved: %w", err)
	}
	k.t.event(k.s.log.Info()).Int64("bytes", w.Manifest.Bytes()).Msg("tiering is turned off; releasing the remote segments")
	return k.committed(w.Commit(ctx, w.Manifest.Release(remote.ReplicaOf(k.Log), k.LeaderEpoch)))
}

func hasSegments(m *remote.Manifest) bool { return m != nil && len(m.Segments)+len(m.Abandoned) > 0 }

// maybeCollect deletes the objects whose delay has passed. It fails for as long as the bucket has
// segments of a lost manifest, so that health reports them.
func (k task) maybeCollect(ctx context.Context) error {
	w, now, cfg := k.t.writer, time.Now(), &k.s.cfg
	if now.Before(k.t.collectAt) {
		return k.t.lostManifestErr
	}
	left, err := w.Collect(ctx, k.s.keepFrom())
	// A log that has never had a record does not explain a fence. An empty manifest would displace
	// the one that a restore is about to commit, or hide one that the bucket has lost.
	if w.Manifest == nil && k.Log.LEO() == 0 {
		left.Orphans = false
	}
	if err == nil && left.Orphans && w.Settled() {
		err = w.Commit(ctx, *w.Manifest)
	} else if err == nil && left.Orphans {
		err = k.takeOver(ctx)
	}
	if err != nil {
		return err
	}
	k.t.publish()
	k.t.collectAt = now.Add(sweepsPerCollection * cfg.SweepInterval)
	if left.Waiting {
		k.t.collectAt = now.Add(cfg.DeleteDelay / 4)
	}
	k.t.lostManifestErr = nil
	if left.LostManifestObjects > 0 {
		k.t.collectAt = now.Add(min(cfg.DeleteDelay/4, cfg.SweepInterval))
		k.t.lostManifestErr = fmt.Errorf("%d objects, such as %s, are from leader epochs below %d and belong to a lost manifest; they may be the last copy of their records, so save what you need with klamm storage log dump --records, and delete them",
			left.LostManifestObjects, left.FirstLostManifestKey, w.Manifest.FirstEpoch)
	}
	return k.t.lostManifestErr
}
