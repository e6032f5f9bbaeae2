package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/detach"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

const (
	// appendBytes is the size of an append. The leader is at most two appends ahead of the ISR.
	appendBytes = 1 << 20
	// commitTimeout ends a load whose followers do not keep up, so that others get their turn.
	commitTimeout = 30 * time.Second
	// bucketPatience is how long a load waits for the cluster's own store before it reports the reason.
	bucketPatience = 5 * time.Second
)

// loader appends a partition of a point to a leader's log.
type loader struct {
	replica.TierState
	target *replica.Partition
	tier   *tier.Service
	point  *point.Point
	source point.Partition
	// salvage is set if the operator has accepted gaps in the topic.
	salvage bool
	gaps    []point.Gap

	leo     int64
	pending []byte
	last    *replica.Appended
	// progressed is called after each append.
	progressed func()
}

func (s *Service) load(ctx context.Context, p *replica.Partition, state *load) error {
	b, from, err := s.open(ctx, state.origin)
	if err != nil {
		return err
	}
	st, topic, index := p.TierState(), from.Topic(state.origin.Topic.String()), p.TopicPartition().Partition
	switch {
	case topic == nil:
		return fmt.Errorf("%s has no topic with the ID %s", b.Key(from.ID), state.origin.Topic)
	case int(index) >= len(topic.Partitions):
		return nil // it was added during the restore
	case st.Log == nil || st.LeaderEpoch != state.epoch || !st.Config.Restoring:
		return protocol.ErrNotLeaderForPartition
	}
	l := &loader{TierState: st, target: p, tier: s.cfg.Tier, point: from, source: topic.Partitions[index], progressed: func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		state.failure.Set(nil)
	}}
	_, missing, _ := point.ParseOrigin(state.origin.Point) // open has checked it
	l.salvage = missing > 0
	bytes := point.Bytes(l.source.Extents)
	if !st.Config.Log.Tiered || l.salvage { // a manifest cannot have a gap
		bytes += l.source.ManifestBytes
	} else if l.source.Manifest != nil && l.isEmpty() {
		m, err := b.Manifest(ctx, topic, index)
		if err == nil {
			s.awaitBucket(ctx)
			err = s.cfg.Tier.Seed(ctx, p, m.Borrow(b.Partition(topic.UUID(), index), p.TopicPartition().Topic))
		}
		if err != nil {
			return err
		}
	}
	buffers := 2 * min(bytes, point.BlockBytes)
	if err := s.memory.Acquire(ctx, buffers); err != nil {
		return err
	}
	defer s.memory.Release(buffers)
	err = l.run(ctx, b, topic)
	s.mu.Lock()
	defer s.mu.Unlock()
	state.gaps = l.gaps
	return err
}

// awaitBucket gives a new store the time to become usable, so that its first check is not reported as a failure.
func (s *Service) awaitBucket(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, bucketPatience)
	defer cancel()
	for backoff := wait.NewBackoff(tick/20, tick); ; {
		if _, err := s.cfg.Tier.Bucket(); err == nil || !backoff.Sleep(ctx) {
			return
		}
	}
}

func (l *loader) isEmpty() bool { return l.Log.LEO() == l.Log.LogStartOffset() }

// run continues at the log end offset.
func (l *loader) run(ctx context.Context, b point.Backup, topic *point.Topic) error {
	l.leo = l.Log.LEO()
	err := l.addBatches(ctx, b, topic)
	for _, next := range []func(context.Context) error{l.flush, l.reachEnd, l.endTransactions, l.raiseLogStart} {
		if err == nil {
			err = next(ctx)
		}
	}
	if err != nil {
		return err
	}
	return l.Log.Flush(l.leo)
}

func (l *loader) addBatches(ctx context.Context, from point.Backup, topic *point.Topic) error {
	index, loaded := l.target.TopicPartition().Partition, l.leo
	add := func(b batch.Batch) error {
		if b.NextOffset() <= loaded {
			return nil
		}
		if err := detach.Batch(b); err != nil {
			return err
		}
		return l.add(ctx, b)
	}
	if !l.salvage {
		return from.Replay(ctx, topic, index, loaded, add)
	}
	// A salvage begins at the start, because it must know the transactions that are open at a gap.
	var err error
	l.gaps, err = from.ResumeSalvage(ctx, topic, index, l.loaded(ctx), add)
	return err
}

func (l *loader) add(ctx context.Context, b batch.Batch) error {
	if len(l.pending) == 0 && l.isEmpty() {
		if err := l.startAt(min(b.BaseOffset(), l.source.Start)); err != nil {
			return err
		}
	}
	b.SetLeaderEpoch(int32(l.LeaderEpoch))
	if l.pending = append(l.pending, b...); len(l.pending) < appendBytes {
		return nil
	}
	return l.flush(ctx)
}

// startAt moves an empty log.
func (l *loader) startAt(offset int64) error {
	if offset == l.leo {
		return nil
	}
	prefix := storage.RemotePrefix{LogStartOffset: offset, End: offset}
	defer l.target.StartServing(l.LeaderEpoch)
	err := l.target.LeadAfter(l.LeaderEpoch, replica.Continuation{RemotePrefix: prefix, Match: l.leo, LEO: l.leo})
	l.leo = offset
	return err
}

// flush appends the pending batches, and waits for the commit of the append before.
func (l *loader) flush(ctx context.Context) error {
	if len(l.pending) == 0 {
		return nil
	}
	appended, err := l.target.AppendRestored(l.LeaderEpoch, l.leo, l.pending)
	if err != nil {
		return err
	}
	if l.last != nil && len(l.pending) >= appendBytes {
		if err := l.await(ctx, *l.last); err != nil {
			return err
		}
		l.progressed()
	}
	l.leo, l.pending, l.last = appended.LastOffset+1, l.pending[:0], &appended
	return nil
}

func (l *loader) await(ctx context.Context, a replica.Appended) error {
	if err := coordinator.AwaitCommit(ctx, l.target, a, time.Now().Add(commitTimeout)); err != nil {
		return fmt.Errorf("wait for the in-sync replicas: %w", err)
	}
	return nil
}

// reachEnd makes the log end where the backup does, if compaction has removed the last batches.
func (l *loader) reachEnd(ctx context.Context) error {
	switch {
	case l.leo >= l.source.End:
		return nil
	case l.source.Start == l.source.End:
		return l.startAt(l.source.End)
	}
	builder := batch.NewBuilder(batch.Options{BaseOffset: l.source.End - 1})
	builder.Append(batch.Record{Timestamp: l.point.ID.TimeMs})
	b, err := builder.Build()
	if err == nil {
		err = l.add(ctx, b.AppendEmpty(nil))
	}
	if err != nil {
		return err
	}
	return l.flush(ctx)
}

func (l *loader) endTransactions(ctx context.Context) error {
	for _, t := range l.Log.OpenTransactions() {
		marker, err := txnmarker.Marker{
			ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CoordinatorEpoch: max(t.CoordinatorEpoch, 0),
			Commit: l.point.Commits(l.source, detach.SourceID(t.ProducerID)),
		}.Batch(l.point.ID.Time(), l.Config.AppendTime)
		if err == nil {
			batch.Batch(marker).SetBaseOffset(l.leo)
			err = l.add(ctx, marker)
		}
		if err == nil {
			err = l.flush(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// raiseLogStart hides the records of the first batch that DeleteRecords had removed.
func (l *loader) raiseLogStart(ctx context.Context) error {
	if l.Log.LogStartOffset() >= l.source.Start {
		return nil
	}
	err := l.await(ctx, replica.Appended{AppendResult: storage.AppendResult{LastOffset: l.leo - 1}, LeaderEpoch: l.LeaderEpoch})
	if err == nil {
		err = l.target.Expire(l.LeaderEpoch, l.source.Start)
	}
	if err != nil {
		return err
	}
	return l.Log.SaveLogStart()
}
