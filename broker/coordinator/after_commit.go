package coordinator

import (
	"context"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// commitPollInterval is the pause between checks of records that have reached the high
// watermark while the ISR is below its minimum. No waiter is woken when it grows.
const commitPollInterval = 50 * time.Millisecond

// Shard is one partition in one leader epoch, as seen from outside its loop.
type Shard struct{ s *shard }

// LeaderEpoch is the coordinator epoch of everything that the shard decides.
func (h Shard) LeaderEpoch() protocol.LeaderEpoch { return h.s.epoch }

// Ended reports whether the shard has stopped. Its successor resumes its work.
func (h Shard) Ended() bool {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return h.s.phase == ended
}

// Tell hands the machine an event without a reply. It does not block.
func (h Shard) Tell(event any) { h.s.tell(event) }

// commitTask is an Outcome.AfterCommit and the append that it waits for.
type commitTask struct {
	decision
	run func(Shard)
}

// commitQueue runs a shard's tasks in order, on a goroutine that starts with the first task.
// Machines queue at most one task per key, which bounds the queue.
type commitQueue struct {
	wake    chan struct{} // size 1; nil until the goroutine has started
	running sync.WaitGroup

	mu    sync.Mutex // a leaf
	tasks []commitTask
}

func (s *shard) afterCommit(ctx context.Context, run func(Shard)) {
	q := &s.commits
	if q.wake == nil {
		q.wake = make(chan struct{}, 1)
		q.running.Go(func() { s.runCommitTasks(ctx) })
	}
	q.mu.Lock()
	q.tasks = append(q.tasks, commitTask{s.decide(), run})
	q.mu.Unlock()
	wait.Signal(q.wake)
}

func (s *shard) runCommitTasks(ctx context.Context) {
	q := &s.commits
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			return
		}
		q.mu.Lock()
		tasks := q.tasks
		q.tasks = nil
		q.mu.Unlock()
		for _, t := range tasks {
			for t.from != nil && t.committed(ctx, replica.NewWaiter(1), time.Now().Add(time.Minute)) != nil {
				if !wait.Sleep(ctx, commitPollInterval) {
					return
				}
			}
			t.run(Shard{s})
		}
	}
}
