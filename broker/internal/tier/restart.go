package tier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

// skipRequest is a follower's position below its leader's local log start offset.
type skipRequest struct {
	at                   replica.Position
	logStart, localStart int64 // the leader's
}

// SkipRemote implements replica.Tier. The fetcher repeats the call until the position has changed.
func (s *Service) SkipRemote(p *replica.Partition, at replica.Position, leaderLogStart, leaderLocalStart int64) {
	if p.Config().Log.Tiered {
		t := s.partition(p)
		t.skip.Store(&skipRequest{at, leaderLogStart, leaderLocalStart})
		s.urgent.Add(t)
	}
}

// skipRemote continues a follower at the first remote segment's end from which the leader has records.
func (k task) skipRemote(ctx context.Context, req *skipRequest) error {
	if err := k.s.bucketErr(); err != nil || req.at.Offset != k.Log.LEO() || req.at.LeaderEpoch != k.LeaderEpoch {
		return err
	}
	m, err := k.t.folder.LoadCommitted(ctx, k.t.known())
	if err != nil {
		return err
	}
	k.t.learn(m)
	later := m.From(req.localStart - 1)
	if len(later) == 0 {
		return k.t.gap(max(m.End, req.at.Offset), req.localStart)
	}
	// The follower's own records go, so the bucket must have them.
	if r := remote.ReplicaOf(k.Log); r.LocalStart < r.LEO {
		if m.Match(r) < r.LEO {
			return fmt.Errorf("%w that matches this replica", remote.ErrUncommitted)
		}
		for _, s := range m.Between(max(r.LocalStart, req.logStart), r.LEO) {
			if err := k.checkStored(ctx, s, max(r.LocalStart, req.logStart), r.LEO); err != nil {
				return err
			}
		}
	}
	last := later[0]
	if k.s.limits.Load().FollowerSkipsUploaded && isEmpty(k.Log) { // KIP-1023
		last = later[len(later)-1]
	}
	producers, err := k.t.folder.ReadProducers(ctx, last)
	if err == nil {
		err = k.s.CheckStore(ctx)
	}
	if err == nil {
		err = k.t.FollowAfter(req.at, storage.RemotePrefix{LogStartOffset: req.logStart, End: last.End, Epochs: m.Epochs, Producers: producers})
	}
	if err == nil {
		k.t.event(k.s.log.Info()).Int64("offset", last.End).Msg("replica skips the records that remote storage holds")
	}
	return err
}

// continueFromBucket replaces the log of a leader that lacks uploaded records.
func (k task) continueFromBucket(ctx context.Context, m *remote.Manifest, r remote.Replica, match int64) error {
	c := replica.Continuation{Match: match, LEO: r.LEO}
	c.RemotePrefix = storage.RemotePrefix{LogStartOffset: max(m.LogStartOffset, min(r.LogStartOffset, match)), End: m.End, Epochs: m.Epochs}
	for _, s := range m.Between(r.LocalStart, match) {
		if err := k.t.folder.CheckObjects(ctx, s); remote.IsFault(err) {
			c.Match = min(c.Match, s.Base) // the replica keeps a copy from there
		} else if err != nil {
			return err
		}
	}
	if n := len(m.Segments); n > 0 {
		var err error
		if c.Producers, err = k.t.folder.ReadProducers(ctx, m.Segments[n-1]); err != nil {
			return err
		}
	}
	if err := k.s.CheckStore(ctx); err != nil {
		return err
	}
	err := k.t.LeadAfter(k.LeaderEpoch, c)
	if err == nil {
		if k.Config.Restoring {
			k.t.event(k.s.log.Info()).Int64("offset", m.End).Msg("the restored partition continues after its records in remote storage")
		} else {
			k.t.event(k.s.log.Warn()).Int64("offset", m.End).Int64("end", r.LEO).Msg("the leader lacked records, and continues after those in remote storage")
		}
		err = k.restoreMarkers(ctx, m)
	}
	if err != nil {
		k.s.await(k.t)
		return err
	}
	k.t.StartServing(k.LeaderEpoch)
	return nil
}

// restoreMarkers ends the open transactions that have uploaded records. All had ended before the
// upload, so those that the last segment does not list as aborted were committed.
func (k task) restoreMarkers(ctx context.Context, m *remote.Manifest) error {
	lost := slices.DeleteFunc(k.Log.OpenTransactions(), func(t storage.OpenTransaction) bool {
		// What a later leader has appended may belong to the producer's next transaction.
		return t.FirstOffset >= m.End || k.Log.EpochFor(t.LastOffset) > m.LastEpoch
	})
	if len(lost) == 0 || len(m.Segments) == 0 {
		return nil
	}
	index, err := k.t.folder.ReadIndex(ctx, m.Segments[len(m.Segments)-1])
	if err != nil {
		return err
	}
	for _, t := range lost {
		commit := !slices.ContainsFunc(index.Aborted, func(a producer.AbortedTxn) bool {
			return a.ProducerID == t.ProducerID && a.FirstOffset < m.End && a.LastOffset >= m.End
		})
		marker, err := txnmarker.Marker{
			ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CoordinatorEpoch: max(t.CoordinatorEpoch, 0), Commit: commit,
		}.Batch(time.Now(), k.Config.AppendTime)
		if err == nil {
			err = k.t.RestoreMarker(k.LeaderEpoch, t, marker)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
