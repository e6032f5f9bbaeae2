package storage

import (
	"context"
	"math"
	"sync"

	"github.com/klamm/klamm/internal/base/workqueue"
	"github.com/klamm/klamm/storage/internal/sharedsync"
)

// timedFlushes is how many logs of a directory are synced at a time for flush.ms. Such syncs are
// small and mostly wait for the disk: at 5 ms each, this allows 3,200 a second.
const timedFlushes = 16

// flusher syncs the logs of one directory. Rolled segments are large, so they are synced one at a
// time, and apart from the logs that are due by flush.ms. A log is in the timed queue only from
// an append until its sync, so an idle log costs nothing.
type flusher struct {
	rolled, timed *workqueue.Queue[*Log]
	shared        *sharedsync.Flusher // for flush.messages; nil if the volume cannot be synced
}

func (s *Store) newFlushers() map[*Dir]flusher {
	flushers, shared := map[*Dir]flusher{}, s.newSharedFlushers()
	for _, d := range s.dirs {
		flushers[d] = flusher{shared: shared[d], rolled: workqueue.New[*Log](), timed: workqueue.New[*Log]()}
	}
	return flushers
}

// runFlushers runs the flushers of all directories until ctx ends.
func (s *Store) runFlushers(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for _, d := range s.dirs {
		f := s.flushers[d]
		// A sync that fails has logged its error, and has taken the directory offline.
		group.Go(func() { f.rolled.Run(ctx, 1, func(l *Log) { _ = l.flushClosed() }) })
		group.Go(func() { f.timed.Run(ctx, timedFlushes, func(l *Log) { _ = l.Flush(math.MaxInt64) }) })
		if f.shared != nil {
			group.Go(func() { f.shared.Run(ctx) })
		}
	}
}

// flushSoon queues a log that has rolled a segment. It is called under the log's lock.
func (s *Store) flushSoon(l *Log) {
	s.flushers[l.owner].rolled.Add(l)
	if l.owner.tight() {
		s.retainSoon()
	}
}
