package failure

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Task describes a background task to an operator.
type Task struct {
	// Work completes the sentence "node 1 cannot …", and Step says what to do about that.
	Work, Step string
	// Topic and Group are set if the task is about them, because not every principal may know their names.
	Topic, Group string
	// Patience is how long failures are ordinary, as during an election.
	Patience time.Duration
}

// Stall is a task that has failed for longer than its patience.
type Stall struct {
	Task
	Streak
}

// Board holds the failing background tasks of one node, for health. It is safe for concurrent use. The zero value is
// empty, and a nil Board discards all reports.
type Board struct {
	mu      sync.Mutex // a leaf
	failing map[Task]Streak
}

// Report records the result of a task's attempt. A task that ends, or has nothing left to do, must report nil.
func (b *Board) Report(task Task, err error) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		delete(b.failing, task)
		return
	}
	if b.failing == nil {
		b.failing = make(map[Task]Streak)
	}
	streak := b.failing[task]
	streak.Set(err)
	b.failing[task] = streak
}

// Stalls returns the stalled tasks, sorted by their work.
func (b *Board) Stalls() (all []Stall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for task, streak := range b.failing {
		if time.Since(streak.Since) >= task.Patience {
			all = append(all, Stall{task, streak})
		}
	}
	slices.SortFunc(all, func(x, y Stall) int { return cmp.Compare(x.Work, y.Work) })
	return all
}
