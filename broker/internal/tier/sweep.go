package tier

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Every broker that sees the deletion of a topic marks it in the bucket. Only that mark lets the
// sweeper delete the objects: a topic that the metadata merely lacks may have been lost.

const (
	// deletionPage is how many keys of a deleted topic are listed at a time.
	deletionPage = 1000
	// maxRecheckRounds limits the backoff, in task intervals, while objects wait for an operator.
	maxRecheckRounds = 10
)

type sweepState struct {
	wake  chan struct{}   // size 1
	saved []protocol.UUID // the content of sidefile.DeletedTopics; it belongs to runSweeps

	mu      sync.Mutex
	pending map[protocol.UUID]bool
	// stored are the topics that had objects and no mark at the last sweep.
	stored map[protocol.UUID]bool
	// former are the stores that had objects at the last sweep, other than the current one.
	former  []protocol.UUID
	failure Failure
}

func (s *Service) mayHaveObjects(topic protocol.UUID, cfg *replica.TopicConfig) bool {
	s.sweep.mu.Lock()
	defer s.sweep.mu.Unlock()
	return cfg.Log.Tiered || cfg.Remote.DeleteOnDisable || s.sweep.stored[topic]
}

// noteDeletions reports whether a deleted topic needs a mark.
func (s *Service) noteDeletions(delta *metadata.Delta, img *metadata.Image) (noted bool) {
	for topic := range delta.ChangedTopics() {
		if _, exists := img.TopicByID(topic.ID); !exists && (s.backup.Enabled() || s.mayHaveObjects(topic.ID, new(s.cfg.TopicConfig(delta.Base(), topic.Name)))) {
			s.sweep.add(topic.ID)
			noted = true
		}
	}
	return noted
}

func (w *sweepState) add(topic protocol.UUID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[topic] = true
}

func (w *sweepState) pendingTopics() []protocol.UUID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return sortedIDs(w.pending)
}

func sortedIDs[V bool | time.Time](set map[protocol.UUID]V) []protocol.UUID {
	return slices.SortedFunc(maps.Keys(set), func(a, b protocol.UUID) int { return bytes.Compare(a[:], b[:]) })
}

// UnknownTopics returns the topics that have objects, but are neither in the metadata nor known to
// be deleted.
func (s *Service) UnknownTopics() []protocol.UUID {
	img := s.image.Load()
	s.sweep.mu.Lock()
	defer s.sweep.mu.Unlock()
	return slices.DeleteFunc(sortedIDs(s.sweep.stored), func(id protocol.UUID) bool {
		_, exists := img.TopicByID(id)
		return exists || s.sweep.pending[id]
	})
}

func (s *Service) runSweeps(ctx context.Context) {
	s.readPending()
	defer s.savePending()
	recheck := wait.NewBackoff(s.cfg.Interval, saturate.Duration(maxRecheckRounds, s.cfg.Interval))
	for ctx.Err() == nil {
		s.savePending()
		unresolved := s.checkFormerStores(ctx)
		pause := s.cfg.SweepInterval // the bucket's return ends it
		var swept protocol.UUID
		cluster, _ := s.cluster()
		if s.bucketErr() == nil {
			var err error
			if pause, err = s.sweepOnce(ctx, cluster); err != nil {
				pause = min(pause, s.cfg.Interval)
			} else {
				swept = cluster.ID
			}
			unresolved = unresolved || len(s.UnknownTopics()) > 0
			s.sweep.mu.Lock()
			first := s.sweep.failure.Set(err)
			s.sweep.mu.Unlock()
			if first {
				failure.Warn(ctx, s.log).Err(err).Msg("cannot remove the objects of deleted topics; retrying")
			}
			s.savePending()
			wait.Signal(s.bucket.wake) // an idle broker notices a lost marker too
		}
		if unresolved {
			pause = min(pause, recheck.Next())
		} else {
			recheck.Reset()
		}
		s.awaitSweep(ctx, swept, pause)
	}
}

// awaitSweep returns when the next sweep is due. After a successful one of the store swept, a deletion
// only needs its mark, and no listing, whose size grows with the number of deletions.
func (s *Service) awaitSweep(ctx context.Context, swept protocol.UUID, pause time.Duration) {
	due := time.Now().Add(pause)
	for {
		if !wait.ReceiveWithin(ctx, s.sweep.wake, time.Until(due)) {
			return
		}
		cluster, _ := s.cluster()
		if cluster.ID != swept || len(s.sweep.pendingTopics()) == 0 {
			return
		}
		s.savePending()
		if s.bucketErr() != nil || s.markPending(ctx, cluster) != nil {
			return // the sweep tries again, and reports a failure
		}
		s.savePending()
		if expiry := time.Now().Add(s.cfg.DeleteDelay); expiry.Before(due) {
			due = expiry
		}
	}
}

// markPending stores the marks of the deleted topics.
func (s *Service) markPending(ctx context.Context, cluster remote.Cluster) error {
	pending := s.sweep.pendingTopics()
	if len(pending) == 0 {
		return nil
	}
	if err := s.CheckStore(ctx); err != nil { // a mark in another store would be lost
		return err
	}
	for _, id := range pending {
		if err := s.store.Put(ctx, cluster.DeletedKey(id), objectstore.Bytes(nil)); err != nil {
			return err
		}
		s.sweep.mu.Lock()
		delete(s.sweep.pending, id)
		delete(s.sweep.stored, id)
		s.sweep.mu.Unlock()
	}
	return nil
}

// sweepOnce returns the time until the next sweep. Marks that expire soon after each other share one.
func (s *Service) sweepOnce(ctx context.Context, cluster remote.Cluster) (pause time.Duration, _ error) {
	pause = s.cfg.SweepInterval
	if err := s.markPending(ctx, cluster); err != nil {
		return pause, err
	}
	stored, err := cluster.Topics(ctx)
	if err != nil {
		return pause, err
	}
	deleted, err := cluster.DeletedTopics(ctx)
	if err != nil {
		return pause, err
	}
	for _, id := range sortedIDs(deleted) {
		_, exists := s.image.Load().TopicByID(id)
		switch left := time.Until(deleted[id].Add(s.cfg.DeleteDelay)); {
		case err != nil, exists: // metadata recover can undo a deletion
		case left > 0:
			pause = min(pause, max(left, min(s.cfg.SweepInterval, s.cfg.DeleteDelay)/4))
		case s.Sweeper() != s.cfg.Node:
		case deleted[id].After(s.keepFrom()):
			pause = min(pause, max(s.cfg.Interval, s.cfg.DeleteDelay/4))
		case stored[id]:
			err = s.deleteAll(ctx, cluster.TopicPrefix(id))
		case -left > sweepsPerCollection*s.cfg.SweepInterval: // until then, a former leader may upload
			err = s.store.Delete(ctx, cluster.DeletedKey(id))
		}
		delete(stored, id)
	}
	s.sweep.mu.Lock()
	defer s.sweep.mu.Unlock()
	s.sweep.stored = stored
	return pause, err
}

func (s *Service) deleteAll(ctx context.Context, prefix string) error {
	for {
		objects, err := s.store.List(ctx, objectstore.Query{Prefix: prefix, Limit: deletionPage})
		if err != nil {
			return err
		}
		var keys []string
		for _, o := range objects {
			keys = append(keys, o.Key)
		}
		if err := remote.DeleteAll(ctx, s.store, keys); err != nil {
			return err
		}
		if len(objects) < deletionPage {
			s.log.Info().Str("path", prefix).Msg("removed the objects of a deleted topic")
			return nil
		}
	}
}

// readPending and savePending only log an error. A topic that no broker marks is listed by health.
func (s *Service) readPending() {
	var err error
	if s.sweep.saved, err = s.readIDs(sidefile.DeletedTopics); err != nil {
		s.log.Warn().Err(err).Msg("cannot read the list of deleted topics")
	}
	for _, id := range s.sweep.saved {
		s.sweep.add(id)
	}
}

func (s *Service) savePending() {
	pending := s.sweep.pendingTopics()
	if slices.Equal(pending, s.sweep.saved) {
		return
	}
	if err := s.saveIDs(sidefile.DeletedTopics, pending); err != nil {
		s.log.Warn().Err(err).Msg("cannot save the list of deleted topics")
		return
	}
	s.sweep.saved = pending
}
