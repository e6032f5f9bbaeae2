package storage

import (
	"context"
	"math"
	"sync"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/storage/internal/sharedsync"
)

// timedFlushes is how many logs of a directory are synced at a time for flush.ms. Such syncs are
// small and mostly wait for the disk: at 5 ms each, this allows 3,200 a second.
const timedFlushes = 16

// flusher syncs the logs of one directory. Rolled segments are large, so they are synced one at a
// time, and apart from the logs that are due by flush.ms.
type flusher struct {
	rolled, timed *flushQueue
	shared        *sharedsync.Flusher // for flush.messages; nil if the volume cannot be synced
}

func (s *Store) newFlushers() map[*Dir]flusher {
	flushers, shared := map[*Dir]flusher{}, s.newSharedFlushers()
	for _, d := range s.dirs {
		flushers[d] = flusher{
			shared: shared[d],
			rolled: newFlushQueue(1, (*Log).flushClosed),
			timed:  newFlushQueue(timedFlushes, func(l *Log) error { return l.Flush(math.MaxInt64) }),
		}
	}
	return flushers
}

// runFlushers runs the flushers of all directories until ctx ends.
func (s *Store) runFlushers(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for _, d := range s.dirs {
		group.Go(func() { s.flushers[d].rolled.run(ctx) })
		group.Go(func() { s.flushers[d].timed.run(ctx) })
		if shared := s.flushers[d].shared; shared != nil {
			group.Go(func() { shared.Run(ctx) })
		}
	}
	s.clock.run(ctx, func(l *Log) { s.flushers[l.owner].timed.add(l) })
}

// flushSoon queues a log that has rolled a segment. It is called under the log's lock.
func (s *Store) flushSoon(l *Log) {
	s.flushers[l.owner].rolled.add(l)
	if l.owner.tight() {
		s.retainSoon()
	}
}

// flushQueue flushes logs in the order of their arrival. A log has one flush at a time, so a slow
// one cannot use up the limit.
type flushQueue struct {
	limit int // of concurrent flushes
	flush func(*Log) error
	wake  chan struct{}

	mu sync.Mutex
	// requested are the logs that need a flush which has not begun, and running those in a flush.
	requested, running map[*Log]bool
	ready              []*Log // requested and not running
}

func newFlushQueue(limit int, flush func(*Log) error) *flushQueue {
	return &flushQueue{
		limit:     limit,
		flush:     flush,
		wake:      make(chan struct{}, 1),
		requested: map[*Log]bool{},
		running:   map[*Log]bool{},
	}
}

func (q *flushQueue) add(l *Log) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.requested[l] && !q.running[l] {
		q.ready = append(q.ready, l)
		wait.Signal(q.wake)
	}
	q.requested[l] = true
}

// begin returns the next log to flush, or nil if there is none or the limit is reached.
func (q *flushQueue) begin() *Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ready) == 0 || len(q.running) == q.limit {
		return nil
	}
	l := q.ready[0]
	q.ready[0], q.ready = nil, q.ready[1:]
	delete(q.requested, l)
	q.running[l] = true
	return l
}

func (q *flushQueue) finish(l *Log) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.running, l)
	if q.requested[l] {
		q.ready = append(q.ready, l)
	}
	wait.Signal(q.wake)
}

func (q *flushQueue) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	for ctx.Err() == nil {
		l := q.begin()
		if l == nil {
			wait.Receive(ctx, q.wake)
			continue
		}
		group.Go(func() {
			_ = q.flush(l) // an error has taken the directory offline and been logged
			q.finish(l)
		})
	}
}
